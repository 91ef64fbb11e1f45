package firmware

import (
	"archive/tar"
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/hex"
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
	// unenrolledFile holds the variables as they were before they got the Secure Boot keys.
	unenrolledFile = "uefi-variables-before-secure-boot.fd"
)

// MaxFileBytes is the maximum size of one firmware file.
const MaxFileBytes = 4 << 20

// VariablesBytes is the size of the variable store of OVMF's 4 MiB build.
const VariablesBytes = 528 << 10

// State holds the content of a guest's firmware files, by their names.
type State map[string][]byte

// AllFiles lists the firmware files that a guest can have.
var AllFiles = []string{VariablesFile, TPMFile}

// SyncState reads the firmware files in dir, and writes them to the medium, which neither QEMU nor swtpm does. It skips
// a file that does not exist or is empty, as it can be after a power cut.
func SyncState(dir string) (State, error) {
	s := State{}
	for _, name := range AllFiles {
		content, err := readSynced(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if len(content) > 0 {
			s[name] = content
		}
	}
	return s, nil
}

func readSynced(path string) ([]byte, error) {
	f, err := openRegular(path, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, MaxFileBytes+1))
	if err != nil {
		return nil, err
	}
	if len(content) > MaxFileBytes {
		return nil, fmt.Errorf("%s has more than %d bytes", path, MaxFileBytes)
	}
	// swtpm replaces its file by renaming another one
	return content, errors.Join(f.Sync(), atomicfile.SyncDir(filepath.Dir(path)))
}

// Write replaces the firmware files in dir. It deletes those that s does not have.
func (s State) Write(dir string) error {
	for _, name := range AllFiles {
		path := filepath.Join(dir, name)
		if s[name] == nil {
			if err := os.RemoveAll(path); err != nil {
				return err
			}
			continue
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := atomicfile.Write(path, s[name], 0o600); err != nil {
			return err
		}
	}
	return nil
}

// Remove deletes all files that this package, QEMU and swtpm have created in dir.
func Remove(dir string) (err error) {
	for _, name := range []string{VariablesFile, unenrolledFile, tpmState} {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
	}
	return err
}

// Digest returns the SHA-256 of the files in hexadecimal digits.
func (s State) Digest() string {
	h := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintln(h, name, len(s[name]))
		h.Write(s[name])
	}
	return hex.EncodeToString(h.Sum(nil))
}

// Pack returns the files as a compressed tar archive. Equal states give equal archives.
func (s State) Pack() ([]byte, error) {
	var b bytes.Buffer
	compressed, err := flate.NewWriter(&b, flate.DefaultCompression)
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

// tpmState is the subdirectory of a guest's state directory in which swtpm stores the TPM's state.
const tpmState = "tpm"
