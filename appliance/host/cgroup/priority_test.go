package cgroup

import (
	"archive/tar"
	"bytes"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/testbed/emulator"
	"bumpless/appliance/testbed/repo"
)

// debian is the path of a stock Debian disk image, which appliance/testbed/debian.sh builds.
var debian = repo.Root() + "/out/cache/debian-3.img"

const (
	prompt   = emulator.DebianPrompt
	failed   = "COMMAND-FAILED" // the shell prints it after a command that fails
	patience = 8 * time.Minute  // long enough for an emulated machine on busy cores
)

var (
	//go:embed testdata/guests.conf
	loadUnit string
	//go:embed testdata/guests.sh
	loadScript string
)

// Two programs compete for the whole machine, one inside the daemon's service and one outside. The test uses Debian's
// own kernel and systemd, with the units from `make install`.
func TestE2ELongGuestsComeFirstOnAStockDebian(t *testing.T) {
	m := startDebian(t)
	t.Run("CPU", func(t *testing.T) {
		if guests, others := load(t, m, "cpu"); guests < 50*others {
			t.Errorf("guests had the CPU for %d µs, others for %d; want a ratio of about 100 to 1", guests, others)
		}
	})
	t.Run("memory", func(t *testing.T) {
		if guests, _ := load(t, m, "memory"); guests < 8<<20 {
			t.Errorf("without a reservation, only %d bytes of the guests' memory were swapped out: "+
				"the test causes too little memory pressure", guests)
		}
		for _, words := range preferences(96, nil, 1) {
			command(t, m, "systemctl set-property --runtime "+strings.Join(words, " "))
		}
		if guests, others := load(t, m, "memory"); guests > 1<<20 || others < 16<<20 {
			t.Errorf("%d bytes of the guests' memory were swapped out, and %d of others'; want others' only", guests,
				others)
		}
	})
	t.Run("disk", func(t *testing.T) {
		const weights = "default 1000\ndefault 100\n"
		if got := command(t, m,
			"cat /sys/fs/cgroup/{bumpless,system}.slice/io.bfq.weight"); !strings.Contains(got, weights) {
			t.Errorf("the disks' scheduler has the weights %q; want %q", got, weights)
		}
	})
}

// load runs one workload of guests.sh as the daemon's service, and returns the measurements for guests and for others.
func load(t *testing.T, m *emulator.Machine, kind string) (guests, others int) {
	t.Helper()
	command(t, m, "systemctl set-environment LOAD="+kind)
	command(t, m, "systemctl start bumpless")
	output := command(t, m, "cat result")
	_, result, _ := strings.Cut(output, "guests=")
	if _, err := fmt.Sscanf(result, "%d others=%d", &guests, &others); err != nil {
		t.Fatalf("%s: %v: %q", kind, err, output)
	}
	t.Logf("%s: guests %d, others %d", kind, guests, others)
	return guests, others
}

// command runs a shell command on the machine's serial console and returns its output. The command must fit on one
// terminal line.
func command(t *testing.T, m *emulator.Machine, line string) string {
	t.Helper()
	output, err := m.Command(prompt, line, patience)
	if err != nil || strings.Contains(output, failed) {
		t.Fatalf("%s: %q, %v", line, output, err)
	}
	return output
}

// startDebian boots the Debian image, installs the systemd units and enables swap.
func startDebian(t *testing.T) *emulator.Machine {
	t.Helper()
	image, err := os.Stat(debian)
	if err != nil {
		t.Fatalf("%v: `make debian-disk` builds it", err)
	}
	dir, err := os.MkdirTemp("", "bl") // keep it short: socket paths are limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := emulator.UnpackDebian(debian, dir); err != nil {
		t.Fatal(err)
	}
	const swap = 256 << 20
	m, err := emulator.Start(emulator.Options{
		Name:      "debian",
		Dir:       dir,
		Direct:    dir,
		Image:     debian,
		DiskSize:  image.Size() + swap,
		MemoryMiB: 256,
		Drive:     files(t, dir),
		Steady:    true,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Kill)
	if _, err := m.Expect(prompt, patience); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"trap 'echo " + failed + "' ERR", "tar xf /dev/vdb -C /", "systemctl daemon-reload",
		"udevadm control --reload", "udevadm trigger --settle /dev/vda",
		fmt.Sprintf("sh guests.sh partition %d %d", image.Size(), swap), "mkswap /dev/vda3", "swapon /dev/vda3",
	} {
		command(t, m, line)
	}
	return m
}

// files writes the test's files for the machine into a tar archive, to attach as a disk, and returns its path.
func files(t *testing.T, dir string) (disk string) {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	add := func(name, text string) {
		err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(text))})
		if err == nil {
			_, err = w.Write([]byte(text))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, unit := range []string{Slice, "bumpless.service"} {
		text, err := os.ReadFile(filepath.Join(repo.Path("appliance/system/systemd"), unit))
		if err != nil {
			t.Fatal(err)
		}
		add("usr/local/lib/systemd/system/"+unit, string(text))
	}
	add("etc/systemd/system/bumpless.service.d/load.conf", loadUnit)
	add("root/guests.sh", loadScript)
	add("etc/udev/rules.d/60-guests-first.rules", diskRule(t))
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	disk = filepath.Join(dir, "files.tar")
	if err := os.WriteFile(disk, b.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	return disk
}

// diskRule returns the udev rule for the disk scheduler that the documentation recommends.
func diskRule(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile(repo.Path("appliance/docs/howto/install.md"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(page)) {
		if strings.Contains(line, "ATTR{queue/scheduler}") {
			return strings.TrimSpace(line) + "\n"
		}
	}
	t.Fatal("the installation guide has no udev rule for the disk scheduler")
	return ""
}
