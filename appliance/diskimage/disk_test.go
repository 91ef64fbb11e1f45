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
	return s.makeDisk(t.Context(), d, api.ImageRequest{Replace: true}, func(api.ImageLine) {})
}

func TestReplaceKeepsEveryOldDisk(t *testing.T) {
	s, disk := newDiskService(t, func(string) []config.Guest { return nil })
	for _, content := range []string{"first", "second"} {
		must(t, os.WriteFile(disk, []byte(content), 0o600))
		must(t, replace(t, s, disk))
	}
	for suffix, want := range map[string]string{".old": "first", ".old2": "second"} {
		if got, err := os.ReadFile(disk + suffix); string(got) != want {
			t.Errorf("PATH%s = %q, %v; want %q", suffix, got, err, want)
		}
	}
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
