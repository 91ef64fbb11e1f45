package image

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed/emulator"
	"bumpless/appliance/testbed/repo"
	"bumpless/image/bundle"
	"bumpless/image/disk"
)

// images is the folder that `make test-long ONLY=image` fills with the release and with later test releases.
var images = repo.Root() + "/out/image/"

// patience is the timeout for each step of an emulated machine. One boot takes 30 s of CPU time, and the machine
// that runs the test may be busy.
const patience = 30 * time.Minute

func imageFile(t *testing.T, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(images + pattern)
	if err != nil || len(found) != 1 {
		t.Fatalf("%s%s: %d files, want 1: run `make test-long ONLY=image`", images, pattern, len(found))
	}
	return found[0]
}

// bundleDisk creates a disk with update bundles, like an engineer's USB stick, and returns its path.
func bundleDisk(t *testing.T, dir string) string {
	t.Helper()
	files, image := filepath.Join(dir, "files"), filepath.Join(dir, "bundles.img")
	if err := os.MkdirAll(files, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, from := range map[string]string{
		"first": "bumpless-*.bundle", "next": "next/*.bundle", "unwell": "unwell/*.bundle",
	} {
		if out, err := exec.Command("cp", imageFile(t, from), filepath.Join(files, name)).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	var foreign bytes.Buffer
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	if err := bundle.Write(&foreign, bundle.Manifest{Version: "9.9", Hardware: bundle.Hardware, Security: 9},
		[]byte("kernel"), []byte("root"), key); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(files, "foreign"), foreign.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("/usr/sbin/mke2fs", "-q", "-t", "ext4", "-L", "bumpless-guests", "-d", files, image,
		"512M").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return image
}

// eventually repeats a console command until its output contains want. The machine may restart in between.
func eventually(t *testing.T, m *Machine, line, want string) {
	t.Helper()
	eventuallyAt(t, m, alonePrompt, line, want)
}

func eventuallyAt(t *testing.T, m *Machine, prompt, line, want string) {
	t.Helper()
	awaitMatch(t, m, prompt, line, regexp.MustCompile(regexp.QuoteMeta(want)))
}

// awaitLease waits until the server has a lease.
func awaitLease(t *testing.T, m *Machine, prompt string) {
	t.Helper()
	awaitMatch(t, m, prompt, "status --json", regexp.MustCompile(`"lease_left_s":[1-9]`))
}

func awaitMatch(t *testing.T, m *Machine, prompt, line string, want *regexp.Regexp) {
	t.Helper()
	var got string
	var err error
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(time.Second) {
		if got, err = m.Command(prompt, line, 2*time.Minute); want.MatchString(got) {
			return
		}
		if !m.Runs() {
			break
		}
	}
	t.Fatalf("%s: %s, %v; want %q", line, got, err, want)
}

// awaitConsole waits until a booting machine prints the prompt.
func awaitConsole(t *testing.T, m *Machine, prompt string) {
	t.Helper()
	if _, err := m.Expect(prompt, patience); err != nil {
		t.Fatal(err)
	}
}

// install installs an update bundle and waits until the host begins to restart.
func install(t *testing.T, m *Machine, file string) {
	t.Helper()
	if err := m.Type("install " + file); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Expect("starts now", patience); err != nil {
		t.Fatal(err)
	}
}

// updated is the folder of a powered-off machine that has been set up and updated. Tests start from a copy of it,
// because each emulated boot takes up to a minute.
var updated = repo.Root() + "/out/boot-test"

func TestE2EANewHostIsSetUpAndUpdated(t *testing.T) {
	if err := os.RemoveAll(updated); err != nil {
		t.Fatal(err)
	}
	first, next := version(t, "bumpless-*.bundle"), version(t, "next/*.bundle")
	passed := stopwatch(t)
	m := switchOn(t, t.TempDir())
	awaitConsole(t, m, Prompt)
	passed("the new host asks to be set up")
	setUpAlone(t, m)
	passed("the host was set up at its serial port, and its cluster is bootstrapped")

	eventually(t, m, "install foreign", "not signed by a key that this host trusts")
	eventually(t, m, "versions", "running "+first+", good "+first)
	passed("a bundle with an untrusted signature is refused")

	install(t, m, "next")
	awaitConsole(t, m, alonePrompt)
	eventually(t, m, "versions", fmt.Sprintf("running %s, good %s, previous %s", next, next, first))
	passed("the next version runs, has rejoined the site and is good")
	eventually(t, m, "install first", "is older than the running version")
	if got, err := m.Command(alonePrompt, "status", patience); err != nil || strings.Contains(got, "`log` command") {
		t.Errorf("status = %q, %v; want no alarm about a hardening that has failed", got, err)
	}
	passed("an older version is refused, and the firewall and the kernel settings are applied")
	m.Kill()
	copyMachine(t, m.Dir, updated)
}

func TestE2EOnlyAFrozenHostIsReset(t *testing.T) {
	passed := stopwatch(t)
	m := prepared(t)
	eventually(t, m, "status", "leader host-a")
	eventually(t, m, "versions", "the last run ended by power")
	passed("the host has booted, and reports power loss as the end of its last run")
	resetByWatchdog(t, m, "freeze")
	passed("the watchdog has reset it")
	awaitConsole(t, m, alonePrompt)
	eventually(t, m, "versions", "the last run ended by watchdog")
	eventually(t, m, "log 500", "fault=freeze")
	passed("the host reports the watchdog as the cause, and has kept its log")
}

func TestE2EABrokenDaemonIsRestartedWithoutAReset(t *testing.T) {
	for _, fault := range []string{"kill", "hang", "starve"} {
		t.Run(fault, func(t *testing.T) {
			m := prepared(t)
			eventually(t, m, "status", "leader host-a")
			if err := m.Type("fault " + fault); err != nil {
				t.Fatal(err)
			}
			eventually(t, m, "log 500", "the daemon exited and will be restarted")
			if fault == "kill" {
				time.Sleep(45 * time.Second) // longer than the site's lease and watchdog timeout
			} else {
				eventually(t, m, "status", "leader host-a")
			}
			eventually(t, m, "versions", "the last run ended by power")
		})
	}
}

func TestE2EADamagedDataPartitionIsRepaired(t *testing.T) {
	t.Parallel()
	passed := stopwatch(t)
	m := prepared(t)
	m.Kill()
	damage(t, m.Dir, disk.Data, 0, 64<<10)
	m = switchOn(t, m.Dir)
	awaitConsole(t, m, alonePrompt)
	passed("the data partition is repaired: the host belongs to its site")
	if err := m.Type("factory-reset yes"); err != nil {
		t.Fatal(err)
	}
	awaitConsole(t, m, Prompt)
	passed("after `factory-reset` it asks to be set up")
}

func TestE2EDamagedVersionIsRolledBack(t *testing.T) {
	first, next := version(t, "bumpless-*.bundle"), version(t, "next/*.bundle")
	t.Parallel()
	dir := updatedCopy(t)
	damage(t, dir, disk.RootB, 1<<20, 16<<20)
	m := switchOn(t, dir)
	passed := stopwatch(t)
	eventually(t, m, "versions", fmt.Sprintf("running %s, good %s, rejected %s", first, first, next))
	passed("the host has fallen back to the previous version")
}

func TestE2EUnhealthyVersionIsRolledBack(t *testing.T) {
	next, unwell := version(t, "next/*.bundle"), version(t, "unwell/*.bundle")
	t.Parallel()
	passed := stopwatch(t)
	m := prepared(t)
	eventually(t, m, "versions", "running "+next+", good "+next)
	install(t, m, "unwell")
	passed("a version whose daemon ends at once is installed")
	eventually(t, m, "versions", fmt.Sprintf("running %s, good %s, rejected %s, the last run ended by unhealthy",
		next, next, unwell))
	eventually(t, m, "install unwell", "failed on this host before and was rejected")
	passed("the host has fallen back to the previous version, and refuses the failed one")
	m.Kill()
	if err := m.LoseFirmwareVariables(); err != nil {
		t.Fatal(err)
	}
	m = switchOn(t, m.Dir)
	awaitConsole(t, m, alonePrompt)
	if got, err := m.Command(alonePrompt, "versions", patience); !strings.Contains(got, "running "+next+", good "+next) {
		t.Errorf("versions = %q, %v; want the good version %s, not the higher rejected version", got, err, next)
	}
	passed("without its firmware variables, the host still starts the good version")
}

// stopwatch returns a function that logs a completed step with the elapsed time.
func stopwatch(t *testing.T) func(string) {
	began := time.Now()
	return func(what string) { t.Logf("%4.0f s  %s", time.Since(began).Seconds(), what) }
}

// updatedCopy returns a folder with a copy of the machine that TestE2EANewHostIsSetUpAndUpdated leaves behind.
func updatedCopy(t *testing.T) string {
	t.Helper()
	if _, err := os.Stat(updated); err != nil {
		t.Fatalf("%v: TestE2EANewHostIsSetUpAndUpdated makes it", err)
	}
	dir := t.TempDir()
	copyMachine(t, updated, dir)
	return dir
}

func copyMachine(t *testing.T, from, to string) {
	t.Helper()
	if err := os.MkdirAll(to, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"disk.img", "vars.fd"} {
		if out, err := exec.Command("cp", "--sparse=always", filepath.Join(from, file),
			to).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
}

// resetByWatchdog injects a fault, and waits until QEMU has seen the watchdog fire.
func resetByWatchdog(t *testing.T, m *Machine, fault string) {
	t.Helper()
	events, err := m.Monitor()
	if err != nil {
		t.Fatal(err)
	}
	defer events.Close()
	if err := m.Type("fault " + fault); err != nil {
		t.Fatal(err)
	}
	bitten := false
	for end := time.After(patience); ; {
		select {
		case e := <-events.Events:
			bitten = bitten || e.Name == "WATCHDOG"
			if e.Name == "RESET" && bitten {
				return
			}
			if e.Name == "RESET" || e.Name == "" {
				t.Fatalf("fault %s: %q without the watchdog", fault, e.Name)
			}
		case <-end:
			t.Fatalf("fault %s: no reset within %v", fault, patience)
		}
	}
}

// firstMAC is the base MAC address of the machine's ports. See Options.MAC.
const firstMAC = "52:54:00:77:01:00"

// switchOn starts the machine whose files are in dir. If dir has no disk, the machine is new.
func switchOn(t *testing.T, dir string) *Machine {
	t.Helper()
	return start(t, Options{Dir: dir, Drive: bundleDisk(t, dir)})
}

// newLANs creates LAN A, LAN B and the station bus.
func newLANs(t *testing.T) (lans []*LAN) {
	t.Helper()
	sockets, err := os.MkdirTemp("", "bl") // keep it short: a socket path is limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(sockets) })
	for _, name := range []string{"a", "b", "bus"} {
		l, err := NewLAN(sockets, name)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		lans = append(lans, l)
	}
	return lans
}

// start boots a machine with the options that these tests share.
func start(t *testing.T, o Options) *Machine {
	t.Helper()
	o.Name, o.Image, o.DiskSize = "host", imageFile(t, "bumpless.img"), 2<<30
	o.MemoryMiB, o.Steady, o.LANs, o.MAC = 768, true, newLANs(t), firstMAC
	m, err := Start(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Kill)
	return m
}

// version returns the version in the file name of the bundle that matches the pattern.
func version(t *testing.T, pattern string) string {
	name := filepath.Base(imageFile(t, pattern))
	return strings.TrimSuffix(strings.TrimPrefix(name, "bumpless-"), ".bundle")
}

// damage overwrites size bytes of a partition with zeros. The machine must be off.
func damage(t *testing.T, dir, partition string, from, size int64) {
	t.Helper()
	f, err := os.OpenFile(filepath.Join(dir, "disk.img"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(make([]byte, size), disk.Start(partition)+from); err != nil {
		t.Fatal(err)
	}
}
