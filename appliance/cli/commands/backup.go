package commands

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
)

// BackupEndpoint is the endpoint of an operation on backups.
type BackupEndpoint = api.Watch[api.BackupRequest, api.BackupLine]

// BackupFiles adds to c the flags that name files of the user's machine. It returns a function that completes a request
// from those flags, and returns the connection that serves the request. The request may use the files until ctx ends.
type BackupFiles func(c *cobra.Command, e BackupEndpoint) func(context.Context, *api.BackupRequest) (api.Conn, error)

// BackupCommand returns the command `backup`. files is nil at the serial console.
func (v *Runner) BackupCommand(files BackupFiles) *cobra.Command {
	var create, list, verify api.BackupRequest
	c := v.BackupOperation(api.CreateBackup, &create, files, "backup",
		"back up the running site: configuration, records and the guests' data")
	c.Long = "The backup is encrypted for backup.public_keys, and stores only what has changed.\n" +
		"Guests keep running. All disks of a guest are saved as they were at one instant, as after a power cut."
	c.Flags().BoolVar(&create.Force, "force", false, "read a guest"+forceUsage)
	c.AddCommand(
		v.BackupOperation(api.ListBackups, &list, files, "list", "list the backups, oldest first"),
		v.BackupOperation(api.VerifyBackup, &verify, files, "verify",
			"read a backup, check its signature and its hashes, and keep a signed record; needs no key"),
		v.backupLoginsCommand())
	return c
}

// BackupOperation returns a command that sends the request r, and prints its progress.
func (v *Runner) BackupOperation(
	e BackupEndpoint, r *api.BackupRequest, files BackupFiles, use, short string,
) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: NoArgs}
	if e != api.ListBackups {
		c.Flags().BoolVar(&r.DryRun, "dry-run", false, "check the request and show the steps, but change nothing")
	}
	if e != api.ListBackups && e != api.CreateBackup {
		c.Flags().StringVar(&r.ID, "backup", "", "the backup's `ID` or number; default: the newest complete one")
	}
	open := func(context.Context, *api.BackupRequest) (api.Conn, error) { return v.Open() }
	if files != nil {
		open = files(c, e)
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		b, err := open(ctx, r)
		if err != nil {
			return err
		}
		if e == api.ListBackups {
			return v.listBackups(ctx, b, *r)
		}
		command := map[bool]string{false: "backup", true: "restore"}[e == api.RestoreBackup]
		return e.Call(ctx, b, *r, func(l api.BackupLine) {
			switch {
			case v.JSON:
				_ = v.Screen.Emit(command, "progress", l) // the exit status reports the outcome
			case l.Final && l.Record == "":
				v.Screen.Printf("%s: %s; no record is kept without a site\n", l.Text, l.Verdict)
			case l.Final:
				v.Screen.Printf("%s: %s; see record %s\n", l.Text, l.Verdict, l.Record)
			case l.Total > 0:
				v.ShowTransfer(l.Text, "", l.Bytes, l.Total)
			default:
				v.Screen.Printf("%s\n", l.Text)
			}
		})
	}
	return c
}

func (v *Runner) listBackups(ctx context.Context, b api.Conn, r api.BackupRequest) error {
	list := []api.Backup{}
	if err := api.ListBackups.Call(ctx, b, r, func(l api.BackupLine) {
		if l.Backup != nil {
			list = append(list, *l.Backup)
		}
	}); err != nil {
		return err
	}
	return v.Answer("backup", "backups", list, func() {
		if len(list) == 0 {
			v.Screen.Printf("there is no backup: `%sbackup` writes one\n", v.Prefix)
		}
		for _, b := range list {
			text := fmt.Sprintf("%s  %s  %s", time.UnixMilli(b.AtMs).Format(time.DateTime), api.Size(b.Bytes),
				strings.Join(b.Guests, ", "))
			if len(b.Lacks) > 0 {
				text += "; LACKS " + strings.Join(b.Lacks, ", ")
			}
			if b.Problem != "" {
				text = "UNUSABLE: " + b.Problem
			}
			v.Screen.Printf("%s  %s\n", b.ID, text)
		}
	})
}

func (v *Runner) backupLoginsCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "logins",
		Short: "print the servers' public keys, for authorized_keys on the SFTP server",
		Args:  NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				status, err := v.Status(ctx, b)
				if err != nil {
					return err
				}
				list := []api.BackupLogin{}
				for _, host := range ServerNames(status) {
					login, err := api.GetBackupLogin.Call(ctx, b, api.BackupLoginRequest{Host: host})
					if err != nil {
						return err
					}
					list = append(list, login)
				}
				return v.Answer("backup", "logins", list, func() {
					for _, l := range list {
						v.Screen.Printf("restrict %s %s\n", l.Key, l.Host)
					}
				})
			})
		},
	}
}
