package config

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestCheckDiskPath(t *testing.T) {
	dir := t.TempDir()
	at := func(path string) string { return strings.Replace(path, "~", dir, 1) }
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, d := range []string{"guests/state/disks", "guests/pki", "nfs", "etc", "guests2"} {
		check(os.MkdirAll(filepath.Join(dir, d), 0o700))
	}
	check(os.WriteFile(at("~/etc/passwd"), nil, 0o600))
	check(syscall.Mkfifo(at("~/guests/fifo"), 0o600))
	for link, target := range map[string]string{
		"~/guests/file": "~/etc/passwd", "~/guests/dir": "../etc", "~/guests/missing": "~/etc/new",
		"~/guests/loop": "loop", "~/guests/other": "~/nfs", "~/guests/keys": "pki", "~/mount": "nfs",
		"~/guests/null": "/dev/null", "~/guests/state/disks/up": "..",
	} {
		check(os.Symlink(at(target), at(link)))
	}
	s := Site{
		StateDir: at("~/guests/state"), PKIDir: at("~/guests/pki"), RunDir: at("~/run"),
		DiskDirs: []string{at("~/guests"), at("~/mount/"), "/dev"},
	}
	for path, want := range map[string]string{
		"~/guests/a.img":                     "",
		"~/guests/new/folder/a.img":          "",
		"~/guests//a.img":                    "",
		"~/mount/a.img":                      "",
		"~/guests/other/a.img":               "",
		"~/guests/state/disks/a.img":         "",
		"~/etc/passwd":                       "is not below disk_dirs",
		"~/guests2/a.img":                    "is not below disk_dirs",
		"guests/a.img":                       "is not below disk_dirs",
		"~/guests/../etc/passwd":             "is not below disk_dirs",
		"~/guests/dir/../a.img":              "is not below disk_dirs",
		"~/guests/file":                      "leads to",
		"~/guests/dir/new/a.img":             "leads to",
		"~/guests/missing":                   "a missing file",
		"~/guests/missing/a.img":             "a missing file",
		"~/guests/loop":                      "too many links",
		"~/guests":                           "neither a regular file",
		"~/guests/fifo":                      "neither a regular file",
		"~/guests/null":                      "neither a regular file",
		"/dev/null":                          "neither a regular file",
		"~/guests/keys/host-a.key":           "a directory of the daemon",
		"~/guests/state/trust.json":          "a directory of the daemon",
		"~/guests/state/disks/up/trust.json": "a directory of the daemon",
	} {
		err := s.CheckDiskPath(at(path))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("CheckDiskPath(%s) = %v; want %q", path, err, want)
		}
	}
}

func TestDiskDirsAreBounded(t *testing.T) {
	for value, want := range map[string]string{
		"[srv]":     "want an absolute path",
		"[/srv/..]": "every file of the host",
		"[" + strings.Repeat("/a, ", maxDiskDirs) + "/b]": "17 directories, at most 16",
	} {
		text, _, _ := put(t, "$.disk_dirs", value)
		if _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("disk_dirs: %s: Parse() = %v; want %q", value, err, want)
		}
	}
}

func TestNoPathOfTheConfigurationRevealsAKey(t *testing.T) {
	s, other := Site{PKIDir: t.TempDir()}, t.TempDir()
	key, link, kernel := filepath.Join(s.PKIDir, "a.ca-key"), filepath.Join(other, "link"), filepath.Join(other, "kernel")
	for _, err := range []error{os.WriteFile(key, nil, 0o600), os.WriteFile(kernel, nil, 0o600), os.Symlink(key, link)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for path, allowed := range map[string]bool{
		kernel: true, "": true, "/dev/null": true, other + "/missing": true,
		key: false, link: false, "/proc/self/root" + key: false,
		other + "/../" + filepath.Base(s.PKIDir) + "/a.ca-key": false,
		"/proc/self/mem": false, "/dev/zero": false,
	} {
		if err := s.CheckDiskPaths(Guest{Initrd: path}); (err == nil) != allowed {
			t.Errorf("CheckDiskPaths() with the initrd %q = %v; want it allowed: %v", path, err, allowed)
		}
	}
}
