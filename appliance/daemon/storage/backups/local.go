package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"bumpless/appliance/api"
	"bumpless/appliance/host/diskspace"
	"bumpless/appliance/storage/backup"
	"bumpless/ha/replicated"
)

// reserveBytes is the space that local backups leave free for the Raft log and for guests' disks. On a small file
// system it is a quarter.
const reserveBytes = 1 << 30

// serveLocal handles api.PeerOpenBackups.
func (s *Service) serveLocal(context.Context, api.Caller, api.Nothing) (func(io.ReadWriteCloser), error) {
	dir := filepath.Join(s.Config.Current().StateDir, "backups")
	if err := s.checkServer(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	return func(conn io.ReadWriteCloser) {
		defer root.Close()
		backup.Serve(conn, root, func() error { return checkSpace(dir) })
	}, nil
}

// checkSpace returns an error unless dir has room for another blob.
func checkSpace(dir string) error {
	free, total, err := diskspace.Of(dir)
	if err != nil {
		return err
	}
	if reserve := min(reserveBytes, total/4); free-backup.ChunkBytes < reserve {
		return fmt.Errorf("there is no room for the backup, because %d MiB must stay free: "+
			"free some space with `bumpless backup delete` or `bumpless disk delete`", reserve>>20)
	}
	return nil
}

// openLocal returns the backup.Mirror of the local backups on the servers that answer. It is closed when ctx ends.
func (s *Service) openLocal(ctx context.Context) (backup.Store, error) {
	mirror, failures := backup.Mirror{}, error(nil)
	for _, host := range s.Config.Current().Servers() {
		if host != s.Self && !s.Cluster.Reachable(ctx, host) {
			continue
		}
		var store backup.Store
		conn, err := openStream(ctx, s, host, api.PeerOpenBackups, api.Nothing{})
		if err == nil {
			store, err = backup.Connect(ctx, conn)
		}
		if err != nil { // one server's broken disk must not prevent a restore
			s.Log.Warn("cannot open the local backups of a server", "server", host, "error", err)
			failures = errors.Join(failures, fmt.Errorf("open the local backups on host %s: %v", host, err))
			continue
		}
		mirror[host] = store
	}
	if len(mirror) == 0 {
		return nil, failures
	}
	return mirror, nil
}

// reportAbsent reports each server that an operation on local backups leaves out, with the consequence.
func (o *operation) reportAbsent(consequence string) {
	for _, host := range o.Config.Current().Servers() {
		if mirror, local := o.store.(backup.Mirror); local && mirror[host] == nil {
			o.step("host %s or its disk does not answer, so %s", host, consequence)
		}
	}
}

// createLocal writes a local backup of one guest. If that fails, it deletes the data that it has written.
func (o *operation) createLocal(ctx context.Context) error {
	g, err := o.readable(ctx, o.Guest)
	if err != nil {
		return err
	}
	if o.reportAbsent("it does not get this backup"); o.DryRun {
		o.step("would read guest %s on host %s, and keep the backup on the servers", g.Name, o.dataHost(g))
		return nil
	}
	w, err := backup.BeginLocal(o.store, o.trust, o.Self)
	if err != nil {
		return err
	}
	if err = o.addGuest(ctx, w, g.Name); err == nil {
		err = o.commit(w, []string{g.Name}, nil)
	}
	if err == nil {
		defer w.Close()
		o.step("`bumpless restore %s %s` returns to it", g.Name, api.NewCopyName(api.FromLocal, o.facts.ID))
		_, err = w.Prune(0) // the blobs of a backup whose daemon has exited
		return err
	}
	// o.store is closed if the operation was cancelled, and broken if a server has failed.
	w.Close()
	store, failed := o.openLocal(context.WithoutCancel(ctx))
	if failed != nil {
		return errors.Join(err, failed)
	}
	defer store.Close()
	return errors.Join(err, backup.Sweep(store, o.trust, o.Self))
}

// delete deletes one backup. It may be damaged, but must not belong to another site.
func (o *operation) delete(context.Context) error {
	kind, id := o.Copy.Split()
	id, err := backup.Resolve(o.store, id)
	if err != nil {
		return refuseIfNotFound(err)
	}
	if b, err := backup.Open(o.store, id); err == nil && b.Site != o.trust.Site {
		return api.Refusef(replicated.NotAllowed, "backup %s belongs to site %.80q", id, b.Site)
	}
	if o.reportAbsent("it keeps the backup: repeat the command when it is back"); o.DryRun {
		o.step("would delete %s", api.NewCopyName(kind, id))
		return nil
	}
	if err := backup.Delete(o.store, id); err != nil {
		return err
	}
	o.step("deleted %s", api.NewCopyName(kind, id))
	if err := backup.Sweep(o.store, o.trust, o.Self); err != nil {
		return fmt.Errorf("its space is not free until the next backup has been written: %w", err)
	}
	return nil
}
