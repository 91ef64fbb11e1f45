package data

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

// Offsets and sizes of the ext4 superblock in bytes (Linux's ext4 documentation, "The Super Block" and "Layout").
const (
	superblockAt   = 1024
	superblockSize = 1024
	magicAt        = 0x38
	labelAt        = 0x78
)

// backupsAt are the byte offsets of the first backup superblock, for block sizes of 1024 and 4096 bytes.
var backupsAt = []int64{8193 * 1024, 32768 * 4096}

// Label returns the volume label of the ext4 file system on the device, or "" if there is none.
func Label(device string) string {
	f, err := os.Open(device)
	if err != nil {
		return ""
	}
	defer f.Close()
	b, ok := superblock(f, superblockAt)
	if !ok {
		return ""
	}
	return string(bytes.TrimRight(b[labelAt:][:16], "\x00"))
}

// superblock reads the ext4 superblock at the byte offset at, and reports whether one is there.
func superblock(f io.ReaderAt, at int64) ([]byte, bool) {
	b := make([]byte, superblockSize)
	_, err := f.ReadAt(b, at)
	return b, err == nil && b[magicAt] == 0x53 && b[magicAt+1] == 0xef
}

// emptyBytes is how many leading bytes must be zero in an unused partition. It exceeds the 32 KB of LUKS headers, so it
// reaches into the key slots.
const emptyBytes = 1 << 20

// isEmpty reports whether a partition was never used. Leading zeros alone could be damage to a file system, so it also
// checks that there is no backup superblock.
func isEmpty(device string) (bool, error) {
	f, err := os.Open(device)
	if err != nil {
		return false, err
	}
	defer f.Close()
	b := make([]byte, emptyBytes)
	if _, err := f.ReadAt(b, 0); err != nil {
		return false, fmt.Errorf("read %s: %w", device, err)
	}
	for _, at := range backupsAt {
		if _, there := superblock(f, at); there {
			return false, nil
		}
	}
	return len(bytes.Trim(b, "\x00")) == 0, nil
}

// Wipe destroys the file system and any LUKS keys on the partition, so that the next boot formats it.
func Wipe(device string) error {
	f, err := os.OpenFile(device, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(make([]byte, emptyBytes), 0)
	for _, at := range backupsAt {
		if err == nil {
			_, err = f.WriteAt(make([]byte, superblockSize), at)
		}
	}
	return errors.Join(err, f.Sync(), f.Close())
}
