package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
)

// Mirror is a Store that keeps the same files in the Stores of several hosts, whose names are its keys. It has every
// file that one of them has, so a host may have missed changes.
type Mirror map[string]Store

// Hosts returns the sorted names of the hosts.
func (m Mirror) Hosts() []string { return slices.Sorted(maps.Keys(m)) }

// each calls do for every Store, and returns all errors.
func (m Mirror) each(do func(Store) error) (all error) {
	for _, host := range m.Hosts() {
		if err := do(m[host]); err != nil {
			all = errors.Join(all, fmt.Errorf("host %s: %w", host, err))
		}
	}
	return all
}

// Read implements Store. It passes over a host whose blob is damaged, or whose index is malformed.
func (m Mirror) Read(name string, limit int64) (content []byte, err error) {
	for i, host := range m.Hosts() {
		own, failed := m[host].Read(name, limit)
		if i == 0 || !errors.Is(failed, fs.ErrNotExist) { // a host without the file must not hide another's damage
			content, err = own, failed
		}
		if err == nil && sound(name, content) {
			break
		}
	}
	return content, err
}

// sound reports whether a file has no damage that shows without a CA's certificate.
func sound(name string, content []byte) bool {
	if id := strings.TrimSuffix(path.Base(name), ".json"); name == indexFile(id) {
		_, err := parseIndex(id, content)
		return err == nil
	}
	return !strings.HasPrefix(name, "data/") || hash(content) == path.Base(name)
}

// having returns the hosts that have backup b. The error names those whose index is unreadable or differs from b's.
func (m Mirror) having(b *Backup) (having Mirror, all error) {
	having = Mirror{}
	for _, host := range m.Hosts() {
		own, err := Open(m[host], b.ID)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err == nil && !reflect.DeepEqual(own.Envelope, b.Envelope) {
			err = fmt.Errorf("%w: %s is changed", ErrDamaged, indexFile(b.ID))
		}
		if having[host] = m[host]; err != nil {
			all = errors.Join(all, fmt.Errorf("host %s: %w", host, err))
		}
	}
	if len(having) == 0 {
		return m, fmt.Errorf("backup %s has been deleted", b.ID)
	}
	return having, all
}

// Write implements Store.
func (m Mirror) Write(name string, content []byte) error {
	return m.each(func(s Store) error { return s.Write(name, content) })
}

// List implements Store. A file has the size -1 unless all hosts have it with one size. So a Writer stores such a blob
// again.
func (m Mirror) List(dir string) (list []fs.FileInfo, _ error) {
	found := map[string][]fs.FileInfo{}
	err := m.each(func(s Store) error {
		files, err := s.List(dir)
		for _, f := range files {
			found[f.Name()] = append(found[f.Name()], f)
		}
		return err
	})
	for _, files := range found {
		f := files[0]
		if len(files) < len(m) || slices.ContainsFunc(files, func(o fs.FileInfo) bool { return o.Size() != f.Size() }) {
			f = unequalFile{f}
		}
		list = append(list, f)
	}
	return list, err
}

type unequalFile struct{ fs.FileInfo }

func (unequalFile) Size() int64 { return -1 }

// Remove implements Store.
func (m Mirror) Remove(name string) error {
	return m.each(func(s Store) error {
		if err := s.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
}

// Close implements Store.
func (m Mirror) Close() error { return m.each(Store.Close) }
