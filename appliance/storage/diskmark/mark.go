package diskmark

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"syscall"

	"bumpless/appliance/host/atomicfile"
)

// Identity names the data in an image.
type Identity struct {
	Site  string `json:"site"`
	Guest string `json:"guest"`
	// Disk is the disk's id in the cluster state.
	Disk       string `json:"disk"`
	Generation uint64 `json:"generation"`
}

// Mark is the content of the file beside an image.
type Mark struct {
	Version int `json:"v"`
	Identity
	// Complete is false while a copy into the image is unfinished.
	Complete bool `json:"complete"`
	// Open is true while Bumpless or a guest may write to the image.
	Open bool `json:"open"`
	File File `json:"file"`
}

// File describes an image file at the time at which its mark was written. It is zero for a block device.
type File struct {
	Inode      uint64 `json:"inode"`
	BornNs     int64  `json:"born"`  // Unix time in nanoseconds, or 0 if the file system has none
	ModifiedNs int64  `json:"mtime"` // Unix time in nanoseconds
	Bytes      int64  `json:"bytes"`
	Guard      int64  `json:"guard"` // offset in bytes of the guard, or 0 if there is none
}

const (
	version = 1
	// markBytes is the size of a mark. A disk writes one sector atomically, so a mark is updated in place, which also
	// works on a full file system.
	markBytes = 512
	sumBytes  = len("01234567 ")
)

// Parse parses a mark: the CRC-32 of the rest in hexadecimal, a space, and a JSON object that is padded to 512 bytes.
func Parse(b []byte) (m Mark, err error) {
	if len(b) != markBytes {
		return Mark{}, fmt.Errorf("the mark does not have %d bytes", markBytes)
	}
	if string(b[:sumBytes]) != checksum(b[sumBytes:]) {
		return Mark{}, errors.New("the mark's checksum is wrong")
	}
	if err := json.Unmarshal(b[sumBytes:], &m); err != nil {
		return Mark{}, fmt.Errorf("parse the mark: %w", err)
	}
	switch {
	case m.Version != version:
		return Mark{}, fmt.Errorf("the mark has version %d; want %d", m.Version, version)
	case m.Site == "" || m.Guest == "" || m.Disk == "":
		return Mark{}, errors.New("the mark lacks the site, the guest or the disk")
	case m.File.Bytes < 0 || m.File.Guard < 0:
		return Mark{}, errors.New("the mark has a negative size or offset")
	}
	return m, nil
}

func checksum(b []byte) string { return fmt.Sprintf("%08x ", crc32.ChecksumIEEE(b)) }

// encode is the inverse of Parse. It returns an error for a mark that Parse would reject.
func (m Mark) encode() ([]byte, error) {
	m.Version = version
	b, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	b = append(append(b, bytes.Repeat([]byte(" "), max(0, markBytes-sumBytes-len(b)-1))...), '\n')
	b = append([]byte(checksum(b)), b...)
	_, err = Parse(b)
	return b, err
}

// errDamaged is wrapped by the error of readMark for a file that can be read but not parsed.
var errDamaged = errors.New("damaged")

func readMark(path string) (Mark, error) {
	f, err := os.Open(path)
	if err != nil {
		return Mark{}, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, markBytes+1))
	if err != nil {
		return Mark{}, err
	}
	m, err := Parse(b)
	if err != nil {
		return Mark{}, fmt.Errorf("%s is %w: %v", path, errDamaged, err)
	}
	return m, nil
}

// writeMark writes a mark durably and atomically.
func writeMark(path string, m Mark) error {
	b, err := m.encode()
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() || info.Size() != markBytes {
		return atomicfile.Write(path, b, mode)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Sync(), f.Close())
}
