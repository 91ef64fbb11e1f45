package firmwarestate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/vm/firmware"
	"bumpless/ha/replicated"
)

const (
	labelFile    = "firmware.json"
	labelVersion = 1
	asideDir     = "firmware-set-aside"
	// maxAside is the number of states that are kept in asideDir. The oldest state is deleted first.
	maxAside = 16
)

// label is the content of labelFile.
type label struct {
	Version int `json:"version"`
	replicated.FirmwareStamp
	// Kept is the digest of the files when they were last equal to the cluster state.
	Kept string `json:"kept,omitempty"`
}

// folder is the state directory of one guest.
type folder string

func (f folder) path(names ...string) string {
	return filepath.Join(string(f), filepath.Join(names...))
}

// readLabel returns the zero label if the folder has no valid one.
func (f folder) readLabel() (m label, err error) {
	b, err := os.ReadFile(f.path(labelFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return m, err
	}
	if json.Unmarshal(b, &m) != nil || m.Version != labelVersion {
		return label{}, nil
	}
	return m, nil
}

func (f folder) writeLabel(m label) error {
	m.Version = labelVersion
	b, err := json.Marshal(m)
	if err = errors.Join(err, os.MkdirAll(string(f), 0o700)); err != nil {
		return err
	}
	return atomicfile.Write(f.path(labelFile), b, 0o600)
}

// stamp returns a value that changes when a firmware file changes. settled is false if a file is so new that it could
// change again without getting another modification time.
func (f folder) stamp() (stamp string, settled bool) {
	settled = true
	for _, name := range firmware.AllFiles {
		if info, err := os.Stat(f.path(name)); err == nil {
			stamp += fmt.Sprintln(name, info.Size(), info.ModTime().UnixNano())
			settled = settled && time.Since(info.ModTime()).Abs() > pollInterval/2
		}
	}
	return stamp, settled
}

// setAside stores s as an archive, and returns the archive's name.
func (f folder) setAside(s firmware.State) (string, error) {
	packed, err := s.Pack()
	if err = errors.Join(err, os.MkdirAll(f.path(asideDir), 0o700)); err != nil {
		return "", err
	}
	older, _ := os.ReadDir(f.path(asideDir)) // sorted by name, and so by time
	for _, old := range older[:max(0, len(older)-maxAside+1)] {
		_ = os.Remove(f.path(asideDir, old.Name())) // the next call tries again
	}
	name := time.Now().UTC().Format("20060102-150405-") + s.Digest()[:8]
	return name, atomicfile.Write(f.path(asideDir, name), packed, 0o600)
}

// remove deletes all files of this package in the folder, and the folder if that leaves it empty.
func (f folder) remove() error {
	if err := errors.Join(firmware.Remove(string(f)), os.RemoveAll(f.path(asideDir))); err != nil {
		return err
	}
	if err := os.RemoveAll(f.path(labelFile)); err != nil { // last, so that an interrupted removal is repeated
		return err
	}
	_ = os.Remove(string(f)) // fails if another package has files there
	return nil
}
