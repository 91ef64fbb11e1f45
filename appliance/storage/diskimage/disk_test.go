package diskimage

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

// newDiskService returns a Service that has the raw image "new", and the path of a disk in its disk directory.
func newDiskService(t *testing.T, guests func(disk string) []config.Guest) (*Service, string) {
	t.Helper()
	var site config.Site
	site.StateDir = t.TempDir()
	must(t, os.Mkdir(site.DiskDir(), 0o700))
	disk := filepath.Join(site.DiskDir(), "main1.disk1.raw")
	site.Guests = guests(disk)
	s := NewService(config.NewLive(site), "a", nil)
	path, i := file(t, "new", bytes.Repeat([]byte("new "), 1024))
	_, err := send(t, s.Store, path, i, 0)
	must(t, err)
	return s, disk
}

func replace(t *testing.T, s *Service, path string) error {
	d := config.Disk{Path: path, Format: "raw", Image: "new"}
	return s.makeDisk(t.Context(), "main1", d, api.ImageRequest{Replace: true}, func(api.Progress) {})
}

func TestReplaceKeepsEveryOldDisk(t *testing.T) {
	s, disk := newDiskService(t, func(string) []config.Guest { return nil })
	for _, content := range []string{"first", "second"} {
		must(t, os.WriteFile(disk, []byte(content), 0o600))
		must(t, replace(t, s, disk))
	}
	aside := s.imageOf(config.Disk{Path: disk}, 0).SetAsideFiles()
	if len(aside) != 2 {
		t.Fatalf("SetAsideFiles() = %q; want two files", aside)
	}
	for n, want := range []string{"first", "second"} {
		if got, err := os.ReadFile(aside[n]); string(got) != want {
			t.Errorf("%s has %q, %v; want %q", aside[n], got, err, want)
		}
	}
}

func TestOnlyTheOwnerCanReadADiskOrAnImage(t *testing.T) {
	s, disk := newDiskService(t, func(string) []config.Guest { return nil })
	must(t, os.WriteFile(disk, []byte("old"), 0o644))
	for _, format := range []string{"raw", "qcow2"} {
		d := config.Disk{Path: disk, Format: format, Image: "new", SizeMiB: 1}
		must(t, s.makeDisk(t.Context(), "main1", d, api.ImageRequest{Replace: true}, func(api.Progress) {}))
	}
	must(t, filepath.Walk(s.Config.Current().StateDir, func(path string, info os.FileInfo, err error) error {
		if err == nil && !info.IsDir() && info.Mode() != 0o600 {
			t.Errorf("%s has mode %v; want 0600", path, info.Mode())
		}
		return err
	}))
}

func TestReplaceSparesTheDiskOfAGuest(t *testing.T) {
	s, disk := newDiskService(t, func(disk string) []config.Guest {
		return []config.Guest{{Name: "main1", Disks: []config.Disk{{Path: disk}}}}
	})
	must(t, os.WriteFile(disk, []byte("in use"), 0o600))
	for _, path := range []string{disk, filepath.Dir(disk) + "//" + filepath.Base(disk)} {
		err := replace(t, s, path)
		if got, _ := os.ReadFile(disk); err == nil || string(got) != "in use" {
			t.Errorf("makeDisk(%s) = %v, and the disk has %.10q; want a refusal and an unchanged disk", path, err, got)
		}
	}
}

func TestDamagedImageMakesNoDisk(t *testing.T) {
	s, disk := newDiskService(t, func(string) []config.Guest { return nil })
	i, err := s.Get("new")
	must(t, err)
	must(t, os.WriteFile(s.Path(i), make([]byte, i.Bytes), 0o600))
	if err := replace(t, s, disk); err == nil || exists(disk) {
		t.Errorf("makeDisk() = %v, and the disk exists: %v; want an error and no disk", err, exists(disk))
	}
}
