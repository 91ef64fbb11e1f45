package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/appliance/host/rbd"
)

const maxDiskDirs = 16

// defaultDiskDirs has the mount point of an appliance's disk for guests, and the usual directories on Debian.
var defaultDiskDirs = []string{"/guests", "/srv/guests", "/var/lib/libvirt/images"}

func (c *checker) diskDirs(dirs []string) {
	c.must(len(dirs) <= maxDiskDirs, "$.disk_dirs", "%d directories, at most %d", len(dirs), maxDiskDirs)
	for i, dir := range dirs {
		at := fmt.Sprintf("$.disk_dirs[%d]", i)
		c.path(at, dir, maxPath)
		c.must(filepath.Clean(dir) != "/", at, "%.200q would allow every file of the host: name a directory", dir)
	}
}

// CheckDiskPaths is CheckDiskPath for each disk of g that a server writes to, and CheckReadable for its other files.
func (s Site) CheckDiskPaths(g Guest) error {
	if err := s.CheckReadable(g.Kernel, g.Initrd); err != nil {
		return err
	}
	for _, d := range g.Disks {
		if d.ReadOnly() {
			if err := s.CheckReadable(d.Path); err != nil {
				return err
			}
		}
		if !rbd.Is(d.Path) && (!d.ReadOnly() || d.Image != "") {
			if err := s.CheckDiskPath(d.Path); err != nil {
				return err
			}
		}
	}
	return nil
}

// CheckDiskPath returns an error unless this host may write a guest's disk at path, which need not exist. Both the path
// and the file that its symbolic links lead to must be below disk_dirs, and outside the daemon's own directories.
func (s Site) CheckDiskPath(path string) error {
	dirs := s.DiskDirs
	if len(dirs) == 0 {
		dirs = defaultDiskDirs
	}
	dirs = append([]string{s.DiskDir()}, dirs...)
	// Start with a directory that contains the path, because another one may be on storage that hangs.
	first := slices.IndexFunc(dirs, func(dir string) bool { return within(filepath.Clean(dir), filepath.Clean(path)) })
	if first < 0 || slices.Contains(strings.Split(path, "/"), "..") {
		return fmt.Errorf("%.255s is not below disk_dirs (%s): use one of those directories, "+
			"or add one to the host file of each server and restart its daemon", path, strings.Join(dirs, ", "))
	}
	target, err := resolve(path)
	if err != nil {
		return fmt.Errorf("cannot check that %.255s is below disk_dirs: %w", path, err)
	}
	info, err := os.Lstat(target)
	device := err == nil && info.Mode().Type() == fs.ModeDevice
	special := err == nil && !info.Mode().IsRegular()
	if special && !(device && within("/dev", target)) {
		return fmt.Errorf("%.255s is neither a regular file nor a block device in /dev", path)
	}
	below := func(dir string) bool {
		dir, err := resolve(dir)
		return err == nil && within(dir, target) && (dir != target || device)
	}
	switch {
	case device && within("/dev", dirs[first]): // /dev/disk and /dev/mapper have only links to the devices
		return nil
	case !below(dirs[first]) && !slices.ContainsFunc(dirs, below):
		return fmt.Errorf("%.255s leads to %.255s, which is not below disk_dirs (%s)", path, target,
			strings.Join(dirs, ", "))
	case slices.ContainsFunc([]string{s.StateDir, s.RunDir, s.PKIDir}, below) && !below(s.DiskDir()):
		return fmt.Errorf("%.255s is in a directory of the daemon: use %s", path, s.DiskDir())
	}
	return nil
}

// CheckReadable returns an error if one of the paths could reveal this host's keys to a guest, a backup or a fence
// device. The paths are from the configuration, which a witness can write while it is the Raft leader.
func (s Site) CheckReadable(paths ...string) error {
	for _, path := range paths {
		if !filepath.IsAbs(path) { // no file, or an image in Ceph
			continue
		}
		target, err := filepath.EvalSymlinks(path)
		info, statErr := os.Stat(path)
		if statErr != nil {
			continue // the reader reports it
		}
		keys, keysErr := os.Stat(s.PKIDir)
		parent, parentErr := os.Stat(filepath.Dir(target))
		switch {
		case err != nil || within("/proc", target) || keysErr == nil && parentErr == nil && os.SameFile(keys, parent):
			return fmt.Errorf("%.255s is in pki_dir or in /proc, which have this host's keys: use another directory", path)
		case info.Mode()&fs.ModeDevice != 0 && target != os.DevNull:
			if err := s.CheckDiskPath(path); err != nil {
				return err
			}
		}
	}
	return nil
}

// within reports whether the clean path is dir or below dir.
func within(dir, path string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

// resolve returns an absolute path without symbolic links. The last elements of the path need not exist.
func resolve(path string) (string, error) {
	if !filepath.IsAbs(path) {
		return "", fmt.Errorf("%.255q is not an absolute path", path)
	}
	for rest, path := "", filepath.Clean(path); ; rest, path = filepath.Join(filepath.Base(path), rest),
		filepath.Dir(path) {
		target, err := filepath.EvalSymlinks(path)
		if !errors.Is(err, fs.ErrNotExist) || path == "/" {
			return filepath.Join(target, rest), err
		}
		if _, err := os.Readlink(path); err == nil { // a write would create the link's target
			return "", fmt.Errorf("%.255s is a symbolic link to a missing file", path)
		}
	}
}
