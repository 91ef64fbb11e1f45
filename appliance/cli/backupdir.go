package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/evidence"
	"bumpless/appliance/storage/backup"
)

// backupDir lists and verifies the backups in a local directory, without a site. It knows no revoked certificates, and
// writes no record.
type backupDir struct {
	store backup.Store
	trust backup.Trust
}

// openBackupDir returns a connection that serves api.ListCopies and api.VerifyBackup from dir, until ctx ends.
func openBackupDir(ctx context.Context, dir, caFile string) (api.Conn, error) {
	if caFile == "" {
		return nil, commands.Misuse("pass the site's ca.crt with --ca FILE, which checks the backups' signatures")
	}
	authority, err := evidence.Authority(caFile)
	if err != nil {
		return nil, fmt.Errorf("%w; pass the site's ca.crt with --ca FILE", err)
	}
	store, err := backup.OpenDir(dir)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { store.Close() })
	d, mux := backupDir{store, backup.Trust{Authority: authority}}, api.NewMux(slog.New(slog.DiscardHandler))
	api.Handle(mux, api.ListCopies, d.list)
	api.Handle(mux, api.VerifyBackup, d.verify)
	return mux.As(api.Caller{Role: api.Engineer}), nil
}

func (d backupDir) list(_ context.Context, _ api.Caller, _ api.BackupRequest, send func(api.Copy)) error {
	list, err := backup.List(d.store, d.trust)
	for _, b := range list {
		send(api.Copy{Name: api.NewCopyName(api.FromBackup, b.ID), AtMs: b.AtMs, Guests: b.Guests, Lacks: b.Lacks,
			Bytes: b.Bytes, Problem: b.Problem})
	}
	return err
}

func (d backupDir) verify(ctx context.Context, _ api.Caller, r api.BackupRequest, send func(api.Progress)) error {
	b, err := backup.Find(d.store, d.trust, strings.TrimPrefix(string(r.Copy), api.FromBackup+":"), "")
	if err != nil {
		return err
	}
	total := b.Bytes()
	if r.DryRun {
		send(api.Progress{Text: fmt.Sprintf("would read %s of backup %s", api.Size(total), b.ID)})
		return nil
	}
	line := api.Progress{Text: "verify", Total: total}
	err = b.Verify(ctx, func(blob backup.Blob, _ bool) {
		line.Bytes += blob.Bytes
		send(line)
	})
	if err = errors.Join(err, b.Complete()); err == nil {
		send(api.Progress{Text: "verification of backup " + b.ID + ": passed; no record is kept without a site",
			Final: true})
	}
	return err
}
