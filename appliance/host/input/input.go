// Package input opens the files that a user passes to a command. They are either the files of this machine, or uploads.
// A file that a user has uploaded can name other files, so code that reads uploads must not reach this machine's files.
package input

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// UploadDir is the directory in which uploads appear to be.
const UploadDir = "/upload"

// Files is a set of files. The zero value is the file system of this machine.
type Files struct {
	uploads map[string]*io.SectionReader // by path; nil for this machine
}

// Uploaded returns a set that has only the given files, by their names, in UploadDir.
func Uploaded(files map[string]*io.SectionReader) Files {
	uploads := map[string]*io.SectionReader{}
	for name, content := range files {
		uploads[filepath.Join(UploadDir, filepath.Base(name))] = content
	}
	return Files{uploads}
}

// IsLocal reports whether s is the file system of this machine.
func (s Files) IsLocal() bool { return s.uploads == nil }

// Exists reports whether path exists, and whether it is a regular file.
func (s Files) Exists(path string) (exists, regular bool) {
	if !s.IsLocal() {
		return s.uploads[path] != nil, s.uploads[path] != nil
	}
	info, err := os.Stat(path)
	return err == nil, err == nil && info.Mode().IsRegular()
}

// File is an open file or block device.
type File struct {
	*io.SectionReader
	Path string
	// Local is the file of this machine, or nil for an upload.
	Local *os.File
}

// Open opens a file for reading.
func (s Files) Open(path string) (File, error) {
	if !s.IsLocal() {
		content := s.uploads[path]
		if content == nil {
			return File{}, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
		}
		return File{SectionReader: io.NewSectionReader(content, 0, content.Size()), Path: path}, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return File{}, err
	}
	size, err := f.Seek(0, io.SeekEnd) // unlike Stat, this also works for a block device
	if err != nil {
		f.Close()
		return File{}, err
	}
	return File{io.NewSectionReader(f, 0, size), path, f}, nil
}

// Open opens a file of this machine for reading.
func Open(path string) (File, error) { return Files{}.Open(path) }

// Close closes the file.
func (f File) Close() error {
	if f.Local == nil {
		return nil
	}
	return f.Local.Close()
}
