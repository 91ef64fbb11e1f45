package store

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"bumpless/ha/replicated"

	"github.com/hashicorp/raft"
)

// maxSetAside bounds what damaged logs take of the disk.
const maxSetAside = 16

// SetAside moves names from dir into a new folder dir/set-aside-DATE, with the reason.
// Nothing is deleted: somebody may want to know what happened to the disk.
func SetAside(dir, why string, names ...string) (folder string, err error) {
	if kept, _ := filepath.Glob(filepath.Join(dir, "set-aside-*")); len(kept) >= maxSetAside {
		return "", fmt.Errorf("%s, and %d damaged logs are kept in %s already: is the disk broken? Delete set-aside-* there when nobody needs them", why, len(kept), dir)
	}
	date := time.Now().UTC().Format("20060102T150405Z")
	for n := 0; ; n++ {
		folder = filepath.Join(dir, "set-aside-"+date)
		if n > 0 {
			folder += fmt.Sprintf("-%d", n)
		}
		if err = os.Mkdir(folder, 0o700); !errors.Is(err, os.ErrExist) {
			break
		}
	}
	if err != nil {
		return "", fmt.Errorf("set a damaged log aside: %w", err)
	}
	for _, name := range names {
		err := os.Rename(filepath.Join(dir, name), filepath.Join(folder, filepath.Base(name)))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", fmt.Errorf("set a damaged log aside: %w", err)
		}
	}
	// The reason is for people; a full disk is no cause to fail here.
	_ = os.WriteFile(filepath.Join(folder, "reason.txt"), []byte(why+"\n"), 0o600)
	return folder, syncDir(dir)
}

// WholeLog is raft.db with the snapshots.
var WholeLog = []string{"raft.db", "raft.db.new", "snapshots"}

// Orphaned: snapshots without a raft.db, whose votes are forgotten.
func Orphaned(dir string) bool {
	_, log := os.Stat(filepath.Join(dir, "raft.db"))
	entries, err := os.ReadDir(filepath.Join(dir, "snapshots"))
	return errors.Is(log, os.ErrNotExist) && err == nil && len(entries) > 0
}

// CheckSnapshots sets damaged snapshots aside, and returns the id of the site whose log this
// is, "" when it does not say. ErrDamaged: what is left does not reach to the log's entries
// without a gap, and raft would panic at it.
func CheckSnapshots(dir string, snapshots raft.SnapshotStore, s *Store) (site string, err error) {
	list, err := snapshots.List()
	if err != nil {
		return "", err
	}
	var base uint64
	for _, meta := range list { // newest first
		state, broken := readSnapshot(snapshots, meta.ID)
		if broken == nil {
			base, site = meta.Index, state.Site.ID
			break
		}
		if _, err := SetAside(dir, broken.Error(), filepath.Join("snapshots", meta.ID)); err != nil {
			return "", err
		}
	}
	last, _ := s.LastIndex() // from memory, as GetLog: cannot fail otherwise
	for i := base + 1; i <= last; i++ {
		var entry raft.Log
		if s.GetLog(i, &entry) != nil {
			return "", fmt.Errorf("%w: entry %d is missing behind the newest whole snapshot, which ends at %d", ErrDamaged, i, base)
		}
		if c, err := replicated.DecodeCommand(entry.Data); entry.Type == raft.LogCommand && err == nil && c.BeginSite != nil {
			site = c.BeginSite.ID
		}
	}
	return site, nil
}

func readSnapshot(snapshots raft.SnapshotStore, id string) (replicated.State, error) {
	_, r, err := snapshots.Open(id) // checks its checksum
	if err != nil {
		return replicated.State{}, fmt.Errorf("snapshot %s: %w", id, err)
	}
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, replicated.MaxStateBytes+1))
	if err != nil {
		return replicated.State{}, fmt.Errorf("snapshot %s: %w", id, err)
	}
	s, err := replicated.DecodeState(b)
	if err != nil {
		return replicated.State{}, fmt.Errorf("snapshot %s: %w", id, err)
	}
	return s, nil
}
