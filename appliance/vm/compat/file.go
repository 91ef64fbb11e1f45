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

// Published returns the QEMU compatibility records that are built into the program.
func Published() ([]Record, error) { return Parse(published) }

// file is the JSON format of a list of QEMU compatibility records, both the built-in ones and a host's own.
type file struct {
	Version int      `json:"version"`
	Records []Record `json:"records"`
}

const (
	formatVersion = 1
	// maxRecords limits the records in a file. It is far above the number of version pairs that a site ever uses.
	maxRecords = 256
	maxBytes   = 256 << 10
)

// Parse decodes a file of records. It returns an error if any record is not a valid test of two point releases.
func Parse(b []byte) ([]Record, error) {
	if len(b) > maxBytes {
		return nil, fmt.Errorf("QEMU compatibility records: %d bytes, the limit is %d", len(b), maxBytes)
	}
	var f file
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(&f); err != nil {
		return nil, fmt.Errorf("QEMU compatibility records: %w", err)
	}
	if f.Version != formatVersion || len(f.Records) > maxRecords {
		return nil, fmt.Errorf(
			"QEMU compatibility records: format %d with %d records; this program reads format %d with up to %d",
			f.Version, len(f.Records), formatVersion, maxRecords)
	}
	for _, r := range f.Records {
		if !r.valid() {
			return nil, fmt.Errorf(
				"QEMU compatibility records: %.100q is not a test of two point releases with a versioned machine type",
				r.text())
		}
	}
	return f.Records, nil
}

// FileIn returns the path of the file, in a host's state directory, that holds the host's own QEMU compatibility
// records.
func FileIn(stateDir string) string { return filepath.Join(stateDir, "qemu-point-releases.json") }

// Known returns the built-in records merged with the records in the file at path, which need not exist. On an
// error it still returns the records that it could read.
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
		return nil, fmt.Errorf("QEMU compatibility records: %w", err)
	}
	list, err := Parse(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return list, nil
}

// Add writes QEMU compatibility records to the file at path, replacing older records for the same QEMU versions,
// machine type and accelerator. An unreadable file is overwritten, since its tests can be repeated.
func Add(path string, fresh []Record) error {
	if err := add(path, fresh); err != nil {
		return fmt.Errorf("save QEMU compatibility records: %w", err)
	}
	return nil
}

func add(path string, fresh []Record) error {
	// Both the daemon and `bumpless qemu test` write the file, so lock its directory.
	lock, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer lock.Close() // closing releases the lock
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

// Learn stores the QEMU compatibility records that another host has sent, so that later moves can use them without
// asking that host.
func Learn(path string, received []Record) error {
	known, _ := Known(path) // if the file is unreadable, the records are stored again
	fresh := slices.DeleteFunc(slices.Clone(received), func(r Record) bool {
		old, there := Newest(known, r.Pair)
		return !r.valid() || there && !r.At.After(old.At)
	})
	if len(fresh) == 0 {
		return nil
	}
	return Add(path, fresh)
}
