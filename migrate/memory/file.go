// Package memory reads and writes the RAM of a guest whose QEMU shares it as a file (memory-backend-memfd). It also
// finds the pages that the guest keeps writing.
package memory

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"bumpless/migrate/stream"

	"golang.org/x/sys/unix"
)

// File is a guest's RAM as a file that its QEMU shares (memory-backend-memfd, share=on).
type File struct {
	file  *os.File
	block int // index of the RAM block in the file; -1 if unknown or none
}

// open opens the memory file of a process. It returns nil if the process has no such file or more than one.
func open(pid, flags int) (*File, error) {
	path := sharedFile(pid)
	if path == "" {
		return nil, nil
	}
	file, err := os.OpenFile(path, flags, 0)
	if err != nil {
		return nil, fmt.Errorf("open the guest's memory: %w", err)
	}
	return NewFile(file, -1), nil
}

// NewFile returns a File that holds the pages of the given RAM block. block is -1 if it is not known yet.
func NewFile(file *os.File, block int) *File {
	return &File{file: file, block: block}
}

// sharedName is the name that QEMU gives the memory file (TYPE_MEMORY_BACKEND_MEMFD).
const sharedName = "/memfd:memory-backend-memfd"

// sharedFile returns the path of the process's memory file, or "" unless there is exactly one.
func sharedFile(pid int) string {
	found := ""
	dir := filepath.Join("/proc", strconv.Itoa(pid), "fd")
	list, err := os.ReadDir(dir)
	if err != nil {
		return "" // this process may not read the directory
	}
	for _, e := range list {
		path := filepath.Join(dir, e.Name())
		if name, err := os.Readlink(path); err != nil || !strings.HasPrefix(name, sharedName) {
			continue
		}
		if found != "" {
			return ""
		}
		found = path
	}
	return found
}

// Find determines which RAM block the file holds. The block must be the only one with the file's size.
func (m *File) Find(blocks []stream.Block) error {
	size, err := m.size()
	if err != nil {
		return err
	}
	for i, b := range blocks {
		switch {
		case b.Size != uint64(size):
		case m.block >= 0:
			m.block = -1
			return nil
		default:
			m.block = i
		}
	}
	return nil
}

func (m *File) size() (int64, error) {
	info, err := m.file.Stat()
	if err != nil {
		return 0, fmt.Errorf("open the guest's memory: %w", err)
	}
	return info.Size(), nil
}

// Read reads the current content of the page at offset.
func (m *File) Read(offset uint64, page []byte) error {
	if n, err := m.file.ReadAt(page, int64(offset)); err != nil {
		return fmt.Errorf("read the guest's memory at 0x%x: %d bytes, %w", offset, n, err)
	}
	return nil
}

// ReadPages reads the current contents of consecutive pages, one into each buffer.
func (m *File) ReadPages(offset uint64, buffers [][]byte) error {
	for len(buffers) > 0 {
		n, err := unix.Preadv(int(m.file.Fd()), buffers, int64(offset))
		if err == nil && (n == 0 || n%stream.PageSize != 0) {
			err = fmt.Errorf("short read: %d bytes for %d pages", n, len(buffers))
		}
		if err != nil {
			return fmt.Errorf("read the guest's memory at 0x%x: %w", offset, err)
		}
		buffers, offset = buffers[n/stream.PageSize:], offset+uint64(n)
	}
	return nil
}

// Block returns the index of the RAM block that the file holds, or -1 if it is unknown or there is none.
func (m *File) Block() int { return m.block }

// Has reports whether the file holds the pages of the given RAM block.
func (m *File) Has(block int) bool { return m != nil && m.block == block }

// Close closes the file.
func (m *File) Close() { m.file.Close() }
