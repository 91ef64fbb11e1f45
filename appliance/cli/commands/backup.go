package commands

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

// BackupOpener completes a request, and returns the connection that serves it. The request may use the files of the
// user's machine until ctx ends.
type BackupOpener func(ctx context.Context, r *api.BackupRequest) (api.Conn, error)

// BackupFiles adds to c, which sends requests to route, the flags that name files of the user's machine. It is nil at
// the serial console.
type BackupFiles func(c *cobra.Command, route *api.Route) BackupOpener

// backupRequest is the request of a command about backups.
type backupRequest struct {
	api.BackupRequest
	v    *Runner
	open BackupOpener
}

// newBackupRequest adds the flags to c that all commands about backups have.
func (v *Runner) newBackupRequest(c *cobra.Command, route *api.Route, files BackupFiles) *backupRequest {
	r := &backupRequest{v: v, open: func(context.Context, *api.BackupRequest) (api.Conn, error) { return v.Open() }}
	if files != nil {
		r.open = files(c, route)
	}
	if Needs(route, c); route != api.ListCopies.Route {
		c.Flags().BoolVar(&r.DryRun, "dry-run", false, "check the request and show the steps, but change nothing")
	}
	return r
}

// perform begins the operation, and prints its progress.
func (r *backupRequest) perform(ctx context.Context, w api.Work[api.BackupRequest]) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	b, err := r.open(ctx, &r.BackupRequest)
	if err != nil {
		return err
	}
	if err = Perform(ctx, r.v, b, w, r.BackupRequest); err != nil && ctx.Err() != nil && r.Lent != "" {
		return fmt.Errorf("%w\nthe operation fails if it still needs the directory of --dir", err)
	}
	return err
}

// list prints the copies. It also prints those that it has received before an error.
func (r *backupRequest) list(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	b, err := r.open(ctx, &r.BackupRequest)
	if err != nil {
		return err
	}
	v, list := r.v, []api.Copy{}
	query := api.BackupRequest{Lent: r.Lent, Guest: r.Guest, SignedBy: r.SignedBy}
	err = api.ListCopies.Call(ctx, b, query, func(c api.Copy) { list = append(list, c) })
	switch {
	case len(list) > 0:
	case err != nil:
		return err
	case r.Guest != "":
		return api.Refusef("not-found",
			"there is no copy of a guest named %.80q: see `%sbackup list`", r.Guest, v.Prefix)
	}
	return cmp.Or(err, v.Answer("copies", list, func() {
		if len(list) == 0 {
			v.Screen.Printf("there is no backup: `%sbackup create` writes one\n", v.Prefix)
		} else if output.PrintCopies(v.Screen, list); r.Guest != "" {
			v.Screen.Printf("nothing was restored: `%srestore %s COPY` takes one of these\n", v.Prefix, r.Guest)
		}
	}))
}

// BackupCommand returns the command `backup`.
func (v *Runner) BackupCommand(files BackupFiles) *cobra.Command {
	c := &cobra.Command{
		Use:   "backup",
		Short: "back up the site or one guest, and list, verify or delete backups",
		Args:  cobra.ArbitraryArgs,
		RunE:  v.Family,
	}
	list := &cobra.Command{Use: "list", Short: "list the local backups and those of the site", Args: NoArgs}
	r := v.newBackupRequest(list, api.ListCopies.Route, files)
	list.RunE = func(c *cobra.Command, _ []string) error { return r.list(c.Context()) }
	c.AddCommand(v.createBackupCommand(files), list, v.verifyBackupCommand(files), v.deleteBackupCommand(files),
		v.backupLoginsCommand())
	return c
}

func (v *Runner) createBackupCommand(files BackupFiles) *cobra.Command {
	c := &cobra.Command{
		Use:   "create [GUEST]",
		Short: "back up the whole site, or keep a local backup of one guest",
		Long: "Guests keep running. A backup has their definitions, disks, UEFI variables and TPM state, and stores\n" +
			"only what has changed. A site's backup is encrypted for backup.public_keys, and goes to backup.target.\n" +
			"A backup of GUEST stays on the servers until you delete it, and needs neither a key nor a target.",
		Args:              AtMost("GUEST"),
		ValidArgsFunction: v.Complete(GuestNames),
	}
	r := v.newBackupRequest(c, api.CreateBackup.Route, files)
	c.Flags().BoolVar(&r.Force, "force", false, "read a guest"+forceUsage)
	c.RunE = func(c *cobra.Command, args []string) error {
		r.Guest = strings.Join(args, "")
		return r.perform(c.Context(), api.CreateBackup)
	}
	return c
}

func (v *Runner) verifyBackupCommand(files BackupFiles) *cobra.Command {
	c := &cobra.Command{
		Use:   "verify [COPY]",
		Short: "read a backup, check it, and keep a signed record",
		Long: "COPY is a name from `backup list`; the default is the newest complete backup of the site.\n" +
			"Without the private key, the signature and the hashes are checked. With it, the backup is restored\n" +
			"into scratch files, which needs the role ENGINEER. No guest is started or stopped.",
		Args: AtMost("COPY"),
	}
	r := v.newBackupRequest(c, api.VerifyBackup.Route, files)
	c.RunE = func(c *cobra.Command, args []string) error {
		r.Copy = api.NewCopyName(args...)
		return r.perform(c.Context(), api.VerifyBackup)
	}
	return c
}

func (v *Runner) deleteBackupCommand(files BackupFiles) *cobra.Command {
	c := &cobra.Command{Use: "delete COPY", Short: "delete a backup, and free its space (role ENGINEER)",
		Args: AtMost("COPY")}
	r := v.newBackupRequest(c, api.DeleteBackup.Route, files)
	c.RunE = func(c *cobra.Command, args []string) error {
		r.Copy = api.NewCopyName(args...)
		if _, id := r.Copy.Split(); id == "" {
			return Misuse("backup delete: name one backup, such as local:3; see `%sbackup list`", v.Prefix)
		}
		return r.perform(c.Context(), api.DeleteBackup)
	}
	return c
}

const restoreHelp = `Without COPY, the command lists the guest's copies with their age, and changes nothing.
The guest loses every write that COPY lacks. Its present images are set aside.

  local:ID          a local backup; ID may be its number alone, and "local" is the newest
  backup:ID         likewise, a backup of the site; it needs the private key
  replica           the replica of its disks, after its server is lost
  disks:HOST        the images that HOST has, as after a repair by hand
  disks:HOST:FILE   the same, with a FILE that was set aside
  image:HOST:IMAGE  the same, with a disk created from an uploaded IMAGE

A backup also has the definition and the firmware state. When all of it is transferred and checked, the
guest is stopped, changed and started. For any other copy, the guest must not be running.
--all restores every guest, and the settings, users, revocations and records, from a backup of the site.`

// RestoreCommand returns the command `restore`.
func (v *Runner) RestoreCommand(files BackupFiles) *cobra.Command {
	c := &cobra.Command{
		Use:               "restore GUEST|--all [COPY]",
		Short:             "return a guest or the whole site to older data (role ENGINEER)",
		Long:              restoreHelp,
		Args:              AtMost("GUEST", "COPY"),
		ValidArgsFunction: v.Complete(GuestNames),
	}
	r, grace := v.newBackupRequest(c, api.Restore.Route, files), time.Minute
	c.Flags().BoolVar(&r.All, "all", false, "restore the whole site; the default COPY is its newest complete backup")
	c.Flags().BoolVar(&r.Off, "off", false, "leave the restored guests stopped")
	c.Flags().StringVar(&r.Disk, "disk", "", "the `PATH` of the disk that IMAGE replaces, if the guest has several")
	c.Flags().BoolVar(&r.Force, "force", false,
		"stop a guest even if its partner is not able to trip; with --all, stop running guests")
	c.Flags().DurationVar(&grace, "timeout", grace, "how long a running guest may take to shut down before it is killed")
	c.RunE = func(c *cobra.Command, args []string) error {
		if !r.All {
			if err := v.RequireArgs(c, args, AGuest); err != nil {
				return err
			}
			r.Guest, args = args[0], args[1:]
		}
		r.Copy, r.GraceMs = api.NewCopyName(args...), int(grace.Milliseconds())
		if !r.All && r.Copy == "" {
			return r.list(c.Context())
		}
		return r.perform(c.Context(), api.Restore)
	}
	return c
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
				return v.Answer("logins", list, func() {
					for _, l := range list {
						v.Screen.Printf("restrict %s %s\n", l.Key, l.Host)
					}
				})
			})
		},
	}
}
