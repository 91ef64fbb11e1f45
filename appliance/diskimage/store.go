package diskimage

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"sync"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/vm"
)

// Store has the images of one host.
type Store struct {
	Dir string

	mu     sync.Mutex
	coming map[string]bool // by hash: one sender at a time
}

// keptFree stays free beside an image: the site's log is on the same disk.
const keptFree = 1 << 30

var (
	goodName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$`)
	goodHash = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

func check(i api.Image) error {
	switch {
	case !goodName.MatchString(i.Name):
		return refuse("malformed", "%.80q is no name of an image: want 1 to 32 of a-z, 0-9 and -, not at an end", i.Name)
	case !goodHash.MatchString(i.SHA256) || i.Bytes <= 0:
		return refuse("malformed", "image %s has %d bytes and the hash %.80q: want a SHA-256 in hex", i.Name, i.Bytes, i.SHA256)
	case i.Format != "raw" && i.Format != "qcow2":
		return refuse("malformed", "image %s has the format %.20q: want raw or qcow2", i.Name, i.Format)
	}
	return nil
}

func refuse(code, format string, args ...any) error {
	return &api.Refusal{Code: code, Text: fmt.Sprintf(format, args...)}
}

// Path of an image's file.
func (s *Store) Path(i api.Image) string { return filepath.Join(s.Dir, i.SHA256+".image") }

func (s *Store) part(i api.Image) string { return filepath.Join(s.Dir, i.SHA256+".part") }

func (s *Store) about(name string) string { return filepath.Join(s.Dir, name+".json") }

// List the images that are whole.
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

// Get an image by its name.
func (s *Store) Get(name string) (api.Image, error) {
	list, err := s.List()
	for _, i := range list {
		if i.Name == name {
			return i, nil
		}
	}
	if err == nil {
		err = refuse("not-found", "this host has no image %.80q: see `bumpless image list`", name)
	}
	return api.Image{}, err
}

// Take an image in. What is refused is refused here; the function that is returned reads the file.
func (s *Store) Take(i api.Image) (func(io.ReadWriteCloser), error) {
	if err := check(i); err != nil {
		return nil, err
	}
	if had, err := s.Get(i.Name); err == nil && had.SHA256 != i.SHA256 {
		return nil, refuse("already-exists", "another image is named %s: remove it (`bumpless image remove %s`), or give this one another --name", i.Name, i.Name)
	}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("keep image %s: %w", i.Name, err)
	}
	if err := s.room(i); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.coming[i.SHA256] {
		return nil, refuse("busy", "image %s is being copied here already", i.Name)
	}
	if s.coming == nil {
		s.coming = map[string]bool{}
	}
	s.coming[i.SHA256] = true
	return func(from io.ReadWriteCloser) {
		err := s.read(i, from)
		s.mu.Lock()
		delete(s.coming, i.SHA256)
		s.mu.Unlock()
		text := ""
		if err != nil {
			text = err.Error()
		}
		_ = json.NewEncoder(from).Encode(text) // a sender that is gone sends it again
	}, nil
}

// room for what has not come yet.
func (s *Store) room(i api.Image) error {
	var f unix.Statfs_t
	if err := unix.Statfs(s.Dir, &f); err != nil {
		return fmt.Errorf("ask for the free space of %s: %w", s.Dir, err)
	}
	need := i.Bytes
	for _, path := range []string{s.Path(i), s.part(i)} {
		if info, err := os.Stat(path); err == nil {
			need -= info.Size()
		}
	}
	if free := int64(f.Bavail) * f.Bsize; need > 0 && free-need < keptFree {
		return refuse("limit-exceeded", "image %s needs %d MiB more, and %d MiB are free in %s, of which %d MiB stay free for the site's log", i.Name, need>>20, free>>20, s.Dir, keptFree>>20)
	}
	return nil
}

func (s *Store) read(i api.Image, from io.ReadWriter) error {
	if info, err := os.Stat(s.Path(i)); err == nil && info.Size() == i.Bytes {
		if err := binary.Write(from, binary.BigEndian, i.Bytes); err != nil {
			return err
		}
		return s.name(i)
	}
	f, err := os.OpenFile(s.part(i), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	hash := sha256.New()
	have, err := io.Copy(hash, io.LimitReader(f, i.Bytes))
	if err == nil {
		err = binary.Write(from, binary.BigEndian, have)
	}
	if err == nil {
		_, err = io.CopyN(io.MultiWriter(f, hash), from, i.Bytes-have)
	}
	if err = errors.Join(err, f.Sync()); err != nil {
		return err
	}
	if got := hex.EncodeToString(hash.Sum(nil)); got != i.SHA256 {
		return errors.Join(fmt.Errorf("what came of image %s has the hash %s, want %s: copy it again", i.Name, got, i.SHA256), os.Remove(s.part(i)))
	}
	if err := os.Rename(s.part(i), s.Path(i)); err != nil {
		return err
	}
	return s.name(i)
}

func (s *Store) name(i api.Image) error {
	i.Hosts = nil
	b, err := json.Marshal(i)
	if err != nil {
		return err
	}
	return atomicfile.Write(s.about(i.Name), b, 0o600)
}

// Remove an image's name, and its file when no other name has it.
func (s *Store) Remove(name string) error {
	i, err := s.Get(name)
	if err != nil {
		return err
	}
	if err := os.Remove(s.about(name)); err != nil {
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

// Hash reads a file and returns its SHA-256 in hex; tell is told how much was read.
func Hash(path string, tell func(bytes int64)) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if used, err := vm.InUse(f); err == nil && used {
		return "", refuse("busy", "%s is in use by a virtual machine: shut that down first, a guest of this site by `bumpless stop`", path)
	}
	hash := sha256.New()
	if _, err := io.Copy(hash, &counted{Reader: f, tell: tell}); err != nil {
		return "", err
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}

// counted tells how much was read so far.
type counted struct {
	io.Reader
	bytes int64
	tell  func(int64)
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.bytes += int64(n)
	c.tell(c.bytes)
	return n, err
}

// Send a file to who takes it in, from where the last copy stopped.
func Send(to io.ReadWriter, i api.Image, path string, tell func(bytes int64)) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var have int64
	if err := binary.Read(to, binary.BigEndian, &have); err != nil {
		return fmt.Errorf("send image %s: %w", i.Name, err)
	}
	if have < 0 || have > i.Bytes {
		return fmt.Errorf("send image %s: %d of %d bytes are said to be there", i.Name, have, i.Bytes)
	}
	if _, err := f.Seek(have, io.SeekStart); err != nil {
		return err
	}
	if _, err := io.CopyN(to, &counted{f, have, tell}, i.Bytes-have); err != nil {
		return fmt.Errorf("send image %s: %w", i.Name, err)
	}
	line, err := bufio.NewReader(io.LimitReader(to, 4<<10)).ReadBytes('\n')
	if err != nil {
		return fmt.Errorf("send image %s: %w", i.Name, err)
	}
	var text string
	if err := json.Unmarshal(line, &text); err != nil {
		return fmt.Errorf("send image %s: the answer: %w", i.Name, err)
	}
	if text != "" {
		return errors.New(text)
	}
	return nil
}

// exists tells whether there is such a file.
func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
