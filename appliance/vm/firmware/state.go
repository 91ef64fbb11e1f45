package firmware

import (
	"archive/tar"
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"bumpless/appliance/host/atomicfile"
)

// Names of a guest's firmware files, relative to its state directory.
const (
	VariablesFile = "uefi-variables.fd"
	TPMFile       = tpmState + "/tpm2-00.permall"
)

// MaxFileBytes is the maximum size of one firmware file.
const MaxFileBytes = 4 << 20

// VariablesBytes is the size of the variable store of OVMF's 4 MiB build.
const VariablesBytes = 528 << 10

// State holds the content of a guest's firmware files, by their names.
type State map[string][]byte

// ReadState reads the named files in dir. It skips files that do not exist.
func ReadState(dir string, names []string) (State, error) {
	s := State{}
	for _, name := range names {
		content, err := os.ReadFile(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		s[name] = content
	}
	return s, nil
}

// Write replaces the files in dir.
func (s State) Write(dir string) error {
	for name, content := range s {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := atomicfile.Write(path, content, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// Pack returns the files as a compressed tar archive. Equal states give equal archives.
func (s State) Pack() ([]byte, error) {
	var b bytes.Buffer
	compressed, err := flate.NewWriter(&b, flate.BestCompression)
	if err != nil {
		return nil, err
	}
	archive := tar.NewWriter(compressed)
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if err := archive.WriteHeader(&tar.Header{Name: name, Size: int64(len(s[name])), Mode: 0o600}); err != nil {
			return nil, err
		}
		if _, err := archive.Write(s[name]); err != nil {
			return nil, err
		}
	}
	err = errors.Join(archive.Close(), compressed.Close())
	return b.Bytes(), err
}

// Unpack reads an archive made by Pack. It rejects a file that is too large, repeated or not listed in names.
func Unpack(packed []byte, names []string) (State, error) {
	s := State{}
	archive := tar.NewReader(flate.NewReader(bytes.NewReader(packed)))
	for {
		head, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return s, nil
		}
		if err != nil {
			return nil, err
		}
		if _, repeated := s[head.Name]; repeated || head.Size > MaxFileBytes || !slices.Contains(names, head.Name) {
			return nil, fmt.Errorf("archive entry %.60q with %d bytes is not a valid firmware file of the guest",
				head.Name, head.Size)
		}
		if s[head.Name], err = io.ReadAll(archive); err != nil {
			return nil, err
		}
	}
}
