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
	"bumpless/ha/replicated"
)

const (
	version = 1
	suffix  = ".json"
	// maxFileBytes is the size limit of a claim file. It is enough for a guest definition in which JSON escapes every
	// byte.
	maxFileBytes = 8 * replicated.MaxDefinition
)

// file is the content of a claim's file. Each claim has its own file, so that a full disk cannot prevent a removal.
type file struct {
	Version int `json:"version"`
	agent.Claim
}

func dirOf(stateDir string) string { return filepath.Join(stateDir, "claims") }

// Load returns the claims in a host's state directory. A claim that cannot be read has only its Guest set.
func Load(stateDir string) (list []agent.Claim, err error) {
	dir := dirOf(stateDir)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	// The previous daemon may have deleted a claim file and exited before it synced the directory. Sync now, so that a
	// power cut cannot bring the file back.
	if err = errors.Join(err, syncDir(dir)); err != nil {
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

// decode returns the claim to guest that r contains. If r contains anything else, the claim has only its Guest set.
func decode(r io.Reader, guest string) agent.Claim {
	var f file
	err := json.NewDecoder(io.LimitReader(r, maxFileBytes)).Decode(&f)
	if err != nil || f.Version != version || f.Guest != guest || !f.Policy.Exceeds(replicated.Auto) {
		return agent.Claim{Guest: guest}
	}
	return f.Claim
}

// save durably writes c, or removes the guest's claim if c.Epoch is 0.
func save(stateDir string, c agent.Claim) error {
	dir := dirOf(stateDir)
	path := filepath.Join(dir, c.Guest+suffix)
	if c.Epoch == 0 {
		// A read-only file system refuses to remove even a file that does not exist.
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			if err := os.Remove(path); err != nil {
				return err
			}
		}
		return syncDir(dir)
	}
	b, err := json.Marshal(file{version, c})
	if err = errors.Join(err, os.MkdirAll(dir, 0o700), syncDir(stateDir)); err != nil {
		return err
	}
	return atomicfile.Write(path, b, 0o600)
}

// syncDir makes the changes of a directory durable. A directory that is missing or read-only has none.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err == nil {
		err = errors.Join(d.Sync(), d.Close())
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EROFS) {
		return nil
	}
	return err
}
