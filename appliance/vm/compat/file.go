package compat

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/atomicfile"
)

//go:embed published.json
var published []byte

// Published are the records that come with the program.
func Published() ([]Record, error) { return Parse(published) }

// file is the format of both kinds.
type file struct {
	Version int      `json:"version"`
	Records []Record `json:"records"`
}

const (
	formatVersion = 1
	// maxRecords is far above the pairs that a site ever has.
	maxRecords = 256
	maxBytes   = 256 << 10
)

// Parse a file of records. What is no pair of point releases is refused.
func Parse(b []byte) ([]Record, error) {
	if len(b) > maxBytes {
		return nil, fmt.Errorf("records of QEMU's point releases: %d bytes, at most %d are read", len(b), maxBytes)
	}
	var f file
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(&f); err != nil {
		return nil, fmt.Errorf("records of QEMU's point releases: %w", err)
	}
	if f.Version != formatVersion || len(f.Records) > maxRecords {
		return nil, fmt.Errorf("records of QEMU's point releases: format %d with %d records; this program reads format %d with up to %d", f.Version, len(f.Records), formatVersion, maxRecords)
	}
	for _, r := range f.Records {
		if !r.valid() {
			return nil, fmt.Errorf("records of QEMU's point releases: %.100q is no trial of two point releases with a versioned machine type", r.text())
		}
	}
	return f.Records, nil
}

// FileIn a host's state directory, for what was tried there.
func FileIn(stateDir string) string { return filepath.Join(stateDir, "qemu-point-releases.json") }

// Known are the published records and those of the file, which need not exist. An error leaves
// those that could be read.
func Known(path string) ([]Record, error) {
	list, err := Published()
	if path == "" {
		return list, err
	}
	own, err2 := read(path)
	return merge(own, list), errors.Join(err, err2)
}

func read(path string) ([]Record, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("records of QEMU's point releases: %w", err)
	}
	list, err := Parse(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return list, nil
}

// Add records to a file, which replace older ones of the same pairs. A file that cannot be read is
// replaced: the trial can be made again.
func Add(path string, fresh []Record) error {
	if err := add(path, fresh); err != nil {
		return fmt.Errorf("keep records of QEMU's point releases: %w", err)
	}
	return nil
}

func add(path string, fresh []Record) error {
	// The daemon learns records, and a person makes some: the folder is locked meanwhile.
	lock, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer lock.Close() // the lock goes with the file
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return err
	}
	old, _ := read(path)
	list := merge(fresh, old)
	b, err := json.MarshalIndent(file{formatVersion, list[:min(len(list), maxRecords)]}, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(path, append(b, '\n'), 0o600)
}

// Learn what another host knows, so that it need not be asked when two others move a guest.
func Learn(path string, told []Record) error {
	known, _ := Known(path) // what cannot be read is learnt anew
	fresh := slices.DeleteFunc(slices.Clone(told), func(r Record) bool {
		old, there := Newest(known, r.Pair)
		return !r.valid() || there && !r.At.After(old.At)
	})
	if len(fresh) == 0 {
		return nil
	}
	return Add(path, fresh)
}
