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

// maxSetAside is the maximum number of quarantine folders. It limits the disk space that damaged logs use.
const maxSetAside = 16

// SetAside quarantines the named files by moving them from dir into a new folder dir/set-aside-DATE, and saves the
// reason there. It deletes nothing, so that an operator can investigate the damage.
func SetAside(dir, reason string, names ...string) (folder string, err error) {
	if kept, _ := filepath.Glob(filepath.Join(dir, "set-aside-*")); len(kept) >= maxSetAside {
		return "", fmt.Errorf("%s, and %d damaged Raft logs are already quarantined in %s. Check the disk, "+
			"then delete the set-aside-* folders that you do not need", reason, len(kept), dir)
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
		return "", fmt.Errorf("quarantine a damaged Raft log: %w", err)
	}
	for _, name := range names {
		err := os.Rename(filepath.Join(dir, name), filepath.Join(folder, filepath.Base(name)))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", fmt.Errorf("quarantine a damaged Raft log: %w", err)
		}
	}
	// The reason is only informational, so ignore a failure to write it, for example on a full disk.
	_ = os.WriteFile(filepath.Join(folder, "reason.txt"), []byte(reason+"\n"), 0o600)
	return folder, syncDir(dir)
}

// LogFiles lists all files and folders of a Raft log.
var LogFiles = []string{"raft.db", "raft.db.new", "snapshots"}

// Orphaned reports whether dir has snapshots but no raft.db, which means that the host's votes are lost.
func Orphaned(dir string) bool {
	_, log := os.Stat(filepath.Join(dir, "raft.db"))
	entries, err := os.ReadDir(filepath.Join(dir, "snapshots"))
	return errors.Is(log, os.ErrNotExist) && err == nil && len(entries) > 0
}

// CheckSnapshots quarantines damaged snapshots. It returns ErrDamaged if entries are missing after the newest intact
// snapshot, because Raft would panic at the gap.
func CheckSnapshots(dir string, snapshots raft.SnapshotStore, s *Store) error {
	list, err := snapshots.List()
	if err != nil {
		return err
	}
	var base uint64
	for _, meta := range list { // newest first
		broken := checkSnapshot(snapshots, meta.ID)
		if broken == nil {
			base = meta.Index
			break
		}
		if _, err := SetAside(dir, broken.Error(), filepath.Join("snapshots", meta.ID)); err != nil {
			return err
		}
	}
	last, _ := s.LastIndex() // reads from memory and cannot fail
	for i := base + 1; i <= last; i++ {
		var entry raft.Log
		if s.GetLog(i, &entry) != nil {
			return fmt.Errorf("%w: entry %d is missing after the newest intact snapshot, which ends at %d",
				ErrDamaged, i, base)
		}
	}
	return nil
}

func checkSnapshot(snapshots raft.SnapshotStore, id string) error {
	_, r, err := snapshots.Open(id) // Open verifies the checksum
	if err != nil {
		return fmt.Errorf("snapshot %s: %w", id, err)
	}
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, replicated.MaxStateBytes+1))
	if err == nil {
		_, err = replicated.DecodeState(b)
	}
	if err != nil {
		return fmt.Errorf("snapshot %s: %w", id, err)
	}
	return nil
}
