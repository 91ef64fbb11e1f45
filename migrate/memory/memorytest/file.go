// Package memorytest creates memory files for tests, like those that QEMU creates for a guest's RAM.
package memorytest

import (
	"bytes"
	"encoding/binary"
	"io"
	"os"
	"testing"

	"bumpless/migrate/stream"

	"golang.org/x/sys/unix"
)

// Shared returns a memory file of size bytes that has some content and is sealed against resizing, like the file that
// holds a QEMU guest's RAM. The test process plays the role of QEMU.
func Shared(t testing.TB, size int) *os.File {
	t.Helper()
	file := Unsealed(t, size)
	const seals = unix.F_SEAL_GROW | unix.F_SEAL_SHRINK | unix.F_SEAL_SEAL
	if _, err := unix.FcntlInt(file.Fd(), unix.F_ADD_SEALS, seals); err != nil {
		t.Fatal(err)
	}
	return file
}

// Unsealed is like Shared, but the file has no seals and can shrink.
func Unsealed(t testing.TB, size int) *os.File {
	t.Helper()
	fd, err := unix.MemfdCreate("memory-backend-memfd", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		t.Fatal(err)
	}
	file := os.NewFile(uintptr(fd), "memory")
	t.Cleanup(func() { file.Close() })
	if err := file.Truncate(int64(size)); err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteAt(bytes.Repeat([]byte("what the firmware left"), 10*stream.PageSize/22), 0); err != nil {
		t.Fatal(err)
	}
	return file
}

// Populate allocates memory for the entire file, as QEMU's prealloc property does.
func Populate(file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	b, err := unix.Mmap(int(file.Fd()), 0, int(info.Size()), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Munmap(b) }() // cannot fail for a valid mapping
	return unix.Madvise(b, unix.MADV_POPULATE_WRITE)
}

// Pages returns the file's pages, keyed by offset. A zero page is "".
func Pages(t testing.TB, file *os.File) map[uint64]string {
	t.Helper()
	info, err := file.Stat()
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, info.Size())
	if _, err = file.ReadAt(b, 0); err != nil {
		t.Fatal(err)
	}
	memory, zeros := map[uint64]string{}, string(make([]byte, stream.PageSize))
	for offset := 0; offset < len(b); offset += stream.PageSize {
		if page := string(b[offset : offset+stream.PageSize]); page != zeros {
			memory[uint64(offset)] = page
		} else {
			memory[uint64(offset)] = ""
		}
	}
	return memory
}

// Streamed reads a migration stream up to its last section and returns its pages, keyed by offset. A zero page is "".
func Streamed(t testing.TB, in io.Reader) map[uint64]string {
	t.Helper()
	r, memory := stream.NewReader(in, 8192), map[uint64]string{}
	for {
		item, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		switch {
		case item.Last:
			return memory
		case item.Kind == stream.Page:
			memory[item.Offset] = string(item.Data)
		}
	}
}

// ConfigItem is the first item of a migration stream.
const ConfigItem = "QEVM\x00\x00\x00\x03\x07\x00\x00\x00\x04fake"

// StartItem returns the RAM START item for a guest with one RAM block of size bytes.
func StartItem(size uint64) []byte {
	b := []byte("\x01\x00\x00\x00\x02\x03ram\x00\x00\x00\x00\x00\x00\x00\x04")
	b = append(binary.BigEndian.AppendUint64(b, size|4), "\x06pc.ram"...)
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, size), 0x10)
	return append(b, "\x7e\x00\x00\x00\x02"...)
}
