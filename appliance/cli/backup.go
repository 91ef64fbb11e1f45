package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/evidence"
	"bumpless/appliance/storage/backup"
)

const keyUsage = "the `file` with the private key, from `backup keygen`"

// backupCommand returns `backup` with the flags and subcommands that use local files.
func (v *localCommands) backupCommand(t *target) *cobra.Command {
	c := v.BackupCommand(v.backupFiles(t))
	c.AddCommand(v.keygenCommand(), v.extractCommand(t))
	return c
}

// backupFlags are the flags of an operation on backups that name local files.
type backupFlags struct {
	dir, keyFile, signedBy string
}

// backupFiles returns the implementation of commands.BackupFiles.
func (v *localCommands) backupFiles(t *target) commands.BackupFiles {
	return func(c *cobra.Command, route *api.Route) commands.BackupOpener {
		f := &backupFlags{}
		c.Flags().StringVar(&f.dir, "dir", "", "use this `directory` of your machine instead of backup.target")
		if route == api.Restore.Route || route == api.VerifyBackup.Route {
			c.Flags().StringVar(&f.keyFile, "backup-key", "", keyUsage)
		}
		if route != api.CreateBackup.Route && route != api.DeleteBackup.Route {
			c.Flags().StringVar(&f.signedBy, "signed-by", "",
				"accept backups that are signed under the CA in this `file`, even with a revoked certificate")
		}
		return func(ctx context.Context, r *api.BackupRequest) (api.Conn, error) {
			onlyReads := route == api.ListCopies.Route || route == api.VerifyBackup.Route && f.keyFile == ""
			if f.dir != "" && onlyReads && !t.hasDaemon() {
				return openBackupDir(ctx, f.dir, cmp.Or(f.signedBy, t.caFile()))
			}
			b, err := v.Open()
			if err != nil {
				return nil, err
			}
			return b, f.complete(ctx, b, r)
		}
	}
}

// complete adds the local files to a request for the daemon at b. It serves the directory until ctx ends.
func (f *backupFlags) complete(ctx context.Context, b api.Conn, r *api.BackupRequest) (err error) {
	opening, cancel := context.WithTimeout(ctx, commands.CallTimeout)
	defer cancel()
	if f.keyFile != "" {
		if r.Key, _, err = readKey(f.keyFile); err != nil {
			return err
		}
		// A witness refuses this request, and so never receives the key.
		if _, err := api.GetBackupLogin.Call(opening, b, api.BackupLoginRequest{}); err != nil {
			return err
		}
	}
	if f.signedBy != "" {
		if r.SignedBy, err = readSmall(f.signedBy); err != nil {
			return err
		}
	}
	if f.dir == "" {
		return nil
	}
	root, err := os.OpenRoot(f.dir)
	if err != nil {
		return commands.Misuse("--dir: %v; the directory must exist", err)
	}
	context.AfterFunc(ctx, func() { root.Close() })
	r.Lent = rand.Text()
	name, _ := filepath.Abs(f.dir) // the name is only for the record
	conn, err := api.LendDirectory.Open(opening, b, api.LendRequest{Token: r.Lent, Dir: name})
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	go backup.Serve(conn, root, nil)
	return nil
}

// readSmall returns the first bytes of a file with a key or a certificate.
func readSmall(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, backup.MaxKeyBytes+1))
	return string(text), err
}

func readKey(path string) (text string, key backup.Key, err error) {
	if path == "" {
		return "", key, commands.Misuse("pass the private key with --backup-key FILE")
	}
	if text, err = readSmall(path); err == nil {
		key, err = backup.ParseKey(text)
	}
	return text, key, err
}

func (v *localCommands) keygenCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "keygen FILE",
		Short: "create the key that reads backups, and print the setting for the site",
		Long:  "Keep FILE and a copy of ca.crt away from the site. Without it no backup can be restored.",
		Args:  commands.AtMost("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("backup keygen: FILE is missing; run `%sbackup keygen backup.key`", v.Prefix)
			}
			text, public, err := backup.NewKey()
			if err != nil {
				return err
			}
			f, err := os.OpenFile(args[0], os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if err != nil {
				return err
			}
			_, err = f.WriteString(text)
			if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
				return err
			}
			return v.Answer("public_key", public, func() {
				v.Screen.Printf("# Keep %s in a safe. Add this with `%sconfig edit`:\nbackup:\n  public_keys: [%s]\n",
					args[0], v.Prefix, public)
			})
		},
	}
}

func (v *localCommands) extractCommand(t *target) *cobra.Command {
	var dir, keyFile, id, signedBy string
	dryRun := false
	c := &cobra.Command{
		Use:   "extract DESTINATION [GUEST]",
		Short: "decrypt a backup's files on this machine; needs no site",
		Long: "Without GUEST, it writes the configuration, the CA's certificate, the revocations and the records.\n" +
			"With GUEST, it writes that guest's definition, firmware state and disks. Disks are sparse raw images.",
		Args: commands.AtMost("DESTINATION", "GUEST"),
	}
	c.Flags().StringVar(&dir, "dir", "", "the `directory` with the backups; required")
	c.Flags().StringVar(&keyFile, "backup-key", "", keyUsage)
	c.Flags().StringVar(&id, "backup", "", "the backup's `ID` or number; default: the newest complete one")
	c.Flags().StringVar(&signedBy, "signed-by", "", "the certificate `file` of the site's CA; default: the CA of --ca or of your login")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "decrypt and check the files, but write nothing")
	c.RunE = func(c *cobra.Command, args []string) error {
		if signedBy = cmp.Or(signedBy, t.caFile()); len(args) == 0 || dir == "" || signedBy == "" {
			return commands.Misuse("run `%sbackup extract DESTINATION --dir DIR --backup-key FILE --ca FILE`", v.Prefix)
		}
		guest := strings.Join(args[1:], "")
		_, key, err := readKey(keyFile)
		if err != nil {
			return err
		}
		authority, err := evidence.Authority(signedBy)
		if err != nil {
			return err
		}
		store, err := backup.OpenDir(dir)
		if err != nil {
			return err
		}
		defer store.Close()
		b, err := backup.Find(store, backup.Trust{Authority: authority}, strings.TrimPrefix(id, api.FromBackup+":"),
			guest)
		if err != nil {
			return err
		}
		reader, err := b.Decrypt(key)
		if err != nil {
			return err
		}
		names := []string{}
		for _, f := range reader.Files {
			if folder := filepath.Dir(f.Name); guest == "" && folder == "." ||
				folder+"/" == backup.GuestFile(guest, "") {
				path := filepath.Join(args[0], filepath.Base(f.Name))
				if err := v.extract(c.Context(), reader, f, path, dryRun); err != nil {
					return err
				}
				names = append(names, path)
			}
		}
		if len(names) == 0 {
			return api.Refusef("not-found", "backup %s has no guest %.80q", b.ID, guest)
		}
		return v.Answer("files", names, func() {
			v.Screen.Printf("%s %s of backup %s\n", map[bool]string{false: "wrote", true: "would write"}[dryRun],
				api.Count(len(names), "file"), b.ID)
		})
	}
	return c
}

// extract writes a file of a backup to a new file at path.
func (v *localCommands) extract(ctx context.Context, r *backup.Reader, f backup.File, path string, dryRun bool) error {
	show := v.Progress()
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, fmt.Errorf("%s exists and is not replaced: choose another DESTINATION", path))
	}
	if !v.JSON {
		v.Screen.Printf("%s: %s\n", path, api.Size(f.Bytes))
	}
	if dryRun {
		return r.Read(ctx, f, func(int64, []byte) error { return nil })
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	out, err := os.CreateTemp(filepath.Dir(path), ".extract")
	if err != nil {
		return err
	}
	defer os.Remove(out.Name())
	err = r.Read(ctx, f, func(offset int64, chunk []byte) error {
		if offset > 0 {
			show(api.Progress{Text: f.Name, Bytes: offset, Total: f.Bytes})
		}
		_, err := out.WriteAt(chunk, offset)
		return err
	})
	if err := errors.Join(err, out.Truncate(f.Bytes), out.Sync(), out.Close()); err != nil {
		return err
	}
	return os.Rename(out.Name(), path)
}
