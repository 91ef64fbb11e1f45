package claims

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"bumpless/appliance/host/atomicfile"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

const (
	version = 1
	suffix  = ".json"
	// maxFileBytes is the size limit of a claim file. It is enough for a guest definition in which JSON escapes every
	// byte.
	maxFileBytes = 8 * replicated.MaxDefinition
)

// file is the stored form of a claim, the right to start one guest without a quorum. Each claim has its own file, so
// that removing a claim needs no free disk space.
type file struct {
	Version int `json:"version"`
	agent.Claim
}

func dirOf(stateDir string) string { return filepath.Join(stateDir, "claims") }

// Load reads a host's claims (rights to start a guest without a quorum) from its state directory. For an unreadable
// file, it returns a claim in which only the Guest field is set.
func Load(stateDir string) (list []agent.Claim, err error) {
	dir := dirOf(stateDir)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	// The previous daemon may have deleted a claim file and exited before it synced the directory. Sync now, so that a
	// power cut cannot bring the file back.
	if err = errors.Join(err, syncIfWritable(dir)); err != nil {
		return nil, fmt.Errorf("read this host's claims: %w", err)
	}
	for _, e := range entries {
		if guest, is := strings.CutSuffix(e.Name(), suffix); is {
			list = append(list, read(filepath.Join(dir, e.Name()), guest))
		}
	}
	return list, nil
}

func read(path, guest string) agent.Claim {
	f, err := os.Open(path)
	if err != nil {
		return agent.Claim{Guest: guest}
	}
	defer f.Close()
	return decode(f, guest)
}

// decode reads from r a claim, which is the right to start the guest without a quorum. If the content is invalid or
// names another guest, only the Guest field of the result is set.
func decode(r io.Reader, guest string) agent.Claim {
	var f file
	err := json.NewDecoder(io.LimitReader(r, maxFileBytes)).Decode(&f)
	if err != nil || f.Version != version || f.Guest != guest || !f.Policy.Exceeds(plan.Auto) {
		return agent.Claim{Guest: guest}
	}
	return f.Claim
}

// save durably stores c, this host's right to start a guest without a quorum. If c.Epoch is 0, it deletes the guest's
// claim file instead.
func save(stateDir string, c agent.Claim) error {
	dir := dirOf(stateDir)
	path := filepath.Join(dir, c.Guest+suffix)
	if c.Epoch == 0 {
		// Check first that the file exists, because on a read-only file system even removing a missing file fails.
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			if err := os.Remove(path); err != nil {
				return err
			}
		}
		return syncIfWritable(dir)
	}
	b, err := json.Marshal(file{version, c})
	if err = errors.Join(err, os.MkdirAll(dir, 0o700), syncIfWritable(stateDir)); err != nil {
		return err
	}
	return atomicfile.Write(path, b, 0o600)
}

// syncIfWritable is like atomicfile.SyncDir, but ignores a missing or read-only directory, which has no changes.
func syncIfWritable(dir string) error {
	err := atomicfile.SyncDir(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EROFS) {
		return nil
	}
	return err
}
