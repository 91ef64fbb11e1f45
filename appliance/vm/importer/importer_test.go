package importer

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
)

var update = flag.Bool("update", false, "rewrite the expected results in testdata")

// site returns a site with the station bus bridge br0, the network "process" and one passthrough card.
func site(t testing.TB) config.Site {
	s, err := config.Parse("site.yaml", []byte(`version: 1
site: s
hosts:
  - {name: a, role: server, lan_a: 10.0.0.1, memory_for_guests_mib: 65536, bus_bridge: br0, networks: {process: br1},
     devices: {card: "0000:07:00.0"}, guest_cpus: [4, 5, 6, 7], watchdog: {kind: device}}
`))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// answer imports a file and returns the result as text: either the definition with its notes, or the errors. It also
// validates the definition against the site.
func answer(t testing.TB, file, text string) string {
	o := Options{Site: site(t), BudgetMs: 300, Disks: config.DiskShared, Folder: "/srv"}
	one, err := Import([]byte(text), o)
	if err != nil {
		return "refused:\n" + err.Error() + "\n"
	}
	var out strings.Builder
	b := one.Guest.YAML()
	_, err = o.Site.ParseGuest(file, b, nil)
	if err != nil {
		fmt.Fprintf(&out, "the site rejects it: %v\n", err)
	}
	out.Write(b)
	for _, n := range one.Notes {
		fmt.Fprintf(&out, "# %s\n", n)
	}
	return out.String()
}

// Each file in testdata holds a realistic input, the line =====, and the expected result.
// `go test ./appliance/vm/importer -update` rewrites the results; review the diff.
func TestImportGoldenFiles(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) < 40 {
		t.Fatalf("%d files, %v; want 40 at least", len(files), err)
	}
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text, want, _ := strings.Cut(string(b), "=====\n")
		got := answer(t, filepath.Base(file), text)
		if *update {
			if err := os.WriteFile(file, []byte(text+"=====\n"+got), 0o644); err != nil {
				t.Fatal(err)
			}
		} else if got != want {
			t.Errorf("%s becomes\n%s\nwant\n%s", file, got, want)
		}
		if strings.Contains(got, "the site rejects it") {
			t.Errorf("%s: %s", file, got)
		}
	}
}

func TestImageSizeAndKind(t *testing.T) {
	dir := t.TempDir()
	raw, qcow2 := filepath.Join(dir, "raw"), filepath.Join(dir, "qcow2")
	head := make([]byte, 104)
	copy(head, "QFI\xfb\x00\x00\x00\x03")
	head[28] = 0x40 // 1 GiB
	if err := os.WriteFile(qcow2, head, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(raw, make([]byte, 3<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		path, format string
		want         int
	}{{raw, "raw", 3}, {qcow2, "qcow2", 1024}, {raw, "qcow2", 0}, {qcow2, "raw", 0},
		{filepath.Join(dir, "none"), "raw", 0}} {
		if got, err := vm.ImageMiB(c.path, c.format); got != c.want || (err == nil) != (c.want > 0) {
			t.Errorf("ImageMiB(%s, %s) = %d, %v; want %d", filepath.Base(c.path), c.format, got, err, c.want)
		}
	}
	find := func(path, format string) (config.Disk, error) {
		d := config.Disk{Path: path, Format: format}
		err := (&importer{Options: Options{Folder: dir}}).findImage(&d)
		return d, err
	}
	if d, err := find("/var/lib/libvirt/images/raw", "raw"); err != nil || d.Kind != config.DiskLocal || d.SizeMiB != 3 {
		t.Errorf("findImage() of an image next to the XML = %+v, %v; want a local disk of 3 MiB", d, err)
	}
	if _, err := find(qcow2, "raw"); err == nil || !strings.Contains(err.Error(), "is qcow2, but is declared as raw") {
		t.Errorf("findImage() of a qcow2 image declared as raw = %v; want an error", err)
	}
	for _, path := range []string{filepath.Join(dir, "none"), "/dev/null"} {
		if _, err := find(path, "raw"); err == nil || !strings.Contains(err.Error(), "--disks shared") {
			t.Errorf("findImage(%s) = %v; want an error with advice", path, err)
		}
	}
}

// The importer must reject a qcow2 image that has a backing file. Otherwise an untrusted image could expose any file of
// the host to its guest.
func TestBackingFileIsRejected(t *testing.T) {
	path := filepath.Join(t.TempDir(), "stranger.qcow2")
	for what, change := range map[string]func(head []byte){
		"/etc/shadow":   func(b []byte) { b[15], b[19] = 104, 11; copy(b[104:], "/etc/shadow") },
		"external data": func(b []byte) { b[79] = 4 },
	} {
		head := make([]byte, 256)
		copy(head, "QFI\xfb\x00\x00\x00\x03")
		head[28] = 0x40 // 1 GiB
		change(head)
		if err := os.WriteFile(path, head, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, kind := range []string{"", config.DiskShared} {
			i := importer{Options: Options{Disks: kind}}
			if err := i.findImage(&config.Disk{Path: path, Format: config.FormatQcow2}); err == nil ||
				!strings.Contains(err.Error(), what) {
				t.Errorf("findImage() with Disks %q = %v; want an error that names %s", kind, err, what)
			}
		}
	}
}

func FuzzFromLibvirt(f *testing.F) {
	files, _ := filepath.Glob("testdata/*.txt")
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		text, _, _ := strings.Cut(string(b), "=====\n")
		f.Add(text)
	}
	s := site(f)
	f.Fuzz(func(t *testing.T, text string) {
		o := Options{Site: s, BudgetMs: 300, Disks: config.DiskShared}
		_, _ = FromLibvirt([]byte(text), o)
	})
}
