//go:build linux

package diskimage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"sync"

	"bumpless/appliance/api"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/host/diskspace"
	"bumpless/appliance/host/sparse"
)

// Store holds the disk images of one host.
type Store struct {
	Dir string

	mu        sync.Mutex
	receiving map[string]bool // uploads in progress, by hash; each image has one sender at a time
}

// keptFree is the space in bytes that images must leave free, because the Raft log is on the same disk.
const keptFree = 1 << 30

var (
	goodName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$`)
	goodHash = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

func check(i api.Image) error {
	switch {
	case !goodName.MatchString(i.Name):
		return api.Refusef("malformed",
			"%.80q is not a valid image name: want 1 to 32 of a-z, 0-9 and -, with no - at the start or end", i.Name)
	case !goodHash.MatchString(i.SHA256) || i.Bytes <= 0:
		return api.Refusef("malformed",
			"image %s has %d bytes and the hash %.80q: want a SHA-256 in hex", i.Name, i.Bytes, i.SHA256)
	case i.Format != "raw" && i.Format != "qcow2":
		return api.Refusef("malformed", "image %s has the format %.20q: want raw or qcow2", i.Name, i.Format)
	}
	return nil
}

// Path returns the path of an image's file.
func (s *Store) Path(i api.Image) string { return filepath.Join(s.Dir, i.SHA256+".image") }

func (s *Store) part(i api.Image) string { return filepath.Join(s.Dir, i.SHA256+".part") }

func (s *Store) metadataPath(name string) string { return filepath.Join(s.Dir, name+".json") }

// List returns the images that have been uploaded completely.
func (s *Store) List() ([]api.Image, error) {
	files, err := filepath.Glob(filepath.Join(s.Dir, "*.json"))
	if err != nil {
		return nil, err
	}
	list := []api.Image{}
	for _, path := range files {
		var i api.Image
		b, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(b, &i)
		}
		if err == nil {
			err = check(i)
		}
		if err != nil {
			return nil, fmt.Errorf("read image %s: %w", path, err)
		}
		if info, err := os.Stat(s.Path(i)); err == nil && info.Size() == i.Bytes {
			list = append(list, i)
		}
	}
	return list, nil
}

// Get returns the named image, or a refusal with the code not-found.
func (s *Store) Get(name string) (api.Image, error) {
	list, err := s.List()
	for _, i := range list {
		if i.Name == name {
			return i, nil
		}
	}
	if err == nil {
		err = api.Refusef("not-found", "this host has no image %.80q: see `bumpless disk list`", name)
	}
	return api.Image{}, err
}

// Take accepts the upload of an image. All checks that can refuse the upload happen in Take itself. The returned
// function then receives the data.
func (s *Store) Take(i api.Image) (func(io.ReadWriteCloser), error) {
	if err := check(i); err != nil {
		return nil, err
	}
	if had, err := s.Get(i.Name); err == nil && had.SHA256 != i.SHA256 {
		return nil, api.Refusef("already-exists",
			"another image is named %s: remove it (`bumpless disk delete %s`), or give this one another --name",
			i.Name, i.Name)
	}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("store image %s: %w", i.Name, err)
	}
	if err := s.checkSpace(i); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.receiving[i.SHA256] {
		return nil, api.Refusef("busy", "image %s is already being copied to this host", i.Name)
	}
	if s.receiving == nil {
		s.receiving = map[string]bool{}
	}
	s.receiving[i.SHA256] = true
	return func(from io.ReadWriteCloser) {
		stream := sparse.Stream{ReadWriteCloser: from}
		err := s.read(i, stream)
		s.mu.Lock()
		delete(s.receiving, i.SHA256)
		s.mu.Unlock()
		_ = stream.SendResult("", err) // a sender that misses the reply repeats the upload
	}, nil
}

// checkSpace returns an error if the disk has too little space for the part of the image that has not arrived yet.
func (s *Store) checkSpace(i api.Image) error {
	free, err := diskspace.Free(s.Dir)
	if err != nil {
		return err
	}
	need := i.Bytes
	for _, path := range []string{s.Path(i), s.part(i)} {
		if info, err := os.Stat(path); err == nil {
			need -= info.Size()
		}
	}
	if need > 0 && free-need < keptFree {
		return api.Refusef("limit-exceeded",
			"image %s needs %d MiB more, and %d MiB are free in %s, of which %d MiB are reserved for the Raft log",
			i.Name, need>>20, free>>20, s.Dir, keptFree>>20)
	}
	return nil
}

func (s *Store) read(i api.Image, from sparse.Stream) error {
	if info, err := os.Stat(s.Path(i)); err == nil && info.Size() == i.Bytes {
		if err := from.SendNumber(i.Bytes); err != nil {
			return err
		}
		if _, err := from.ReceiveResult(); err != nil {
			return err
		}
		return s.writeMetadata(i)
	}
	f, err := os.OpenFile(s.part(i), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	start := min(size, i.Bytes) / sparse.ChunkBytes * sparse.ChunkBytes
	if err := f.Truncate(start); err != nil {
		return err
	}
	if err := from.SendNumber(start); err != nil {
		return err
	}
	if err := from.ReceiveFile(f, i.Bytes); err != nil {
		return err
	}
	got, err := Hash(s.part(i), func(int64) {})
	if err != nil {
		return err
	}
	if got != i.SHA256 {
		return errors.Join(fmt.Errorf("the received data of image %s has the hash %s, want %s: copy it again", i.Name,
			got, i.SHA256), os.Remove(s.part(i)))
	}
	if err := os.Rename(s.part(i), s.Path(i)); err != nil {
		return err
	}
	return s.writeMetadata(i)
}

func (s *Store) writeMetadata(i api.Image) error {
	i.Hosts = nil
	b, err := json.Marshal(i)
	if err != nil {
		return err
	}
	return atomicfile.Write(s.metadataPath(i.Name), b, 0o600)
}

// Remove deletes the named image. It keeps the file if another name refers to the same content.
func (s *Store) Remove(name string) error {
	i, err := s.Get(name)
	if err != nil {
		return err
	}
	if err := os.Remove(s.metadataPath(name)); err != nil {
		return err
	}
	list, err := s.List()
	for _, other := range list {
		if other.SHA256 == i.SHA256 {
			return err
		}
	}
	return errors.Join(err, os.Remove(s.Path(i)))
}

// exists reports whether path exists. It also returns true if that cannot be determined.
func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
