package systemd

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/identity/pki"
	"bumpless/appliance/testbed"
)

// machine is a simulated host that runs systemd in its own namespaces and control group.
type machine struct {
	t       *testing.T
	dir     string // holds the site file, the certificates and the state
	systemd int    // process id
}

// boot is a script that starts systemd as PID 1 of new namespaces. That systemd sees only the units of the test
// installation, mounted at /usr/local, and starts bumpless.service.
const boot = `set -e
mount -t tmpfs run /run
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount --bind "$INSTALLED/usr/local" /usr/local
mkdir -p /run/systemd/system/bumpless.service.d
printf '[Service]\nEnvironment=HOST_FILE=%s\nStandardError=append:%s/daemon.log\n' "$DIR/host.yaml" "$DIR" >/run/systemd/system/bumpless.service.d/site.conf
ip link set lo up
ip addr add 10.77.1.1/32 dev lo
ip link add br-bus type bridge
ip link set br-bus up
exec env container=test SYSTEMD_PROC_CMDLINE=systemd.hostname=host-a SYSTEMD_UNIT_PATH=/run/systemd/system:/usr/local/lib/systemd/system \
	/usr/lib/systemd/systemd --system --unit=bumpless.service --show-status=0 --log-target=console
`

func start(t *testing.T, installed, dir string) *machine {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("systemd as process 1 of a namespace needs root, for its control group")
	}
	group := controlGroup(t)
	// The kernel kills systemd when the thread that started it exits.
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
	cmd := exec.Command("unshare", "--cgroup", "--mount-proc", "sh", "-c", boot)
	cmd.Env = append(os.Environ(), "INSTALLED="+installed, "DIR="+dir)
	log := &bytes.Buffer{}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Pdeathsig:   syscall.SIGKILL,
		UseCgroupFD: true,
		CgroupFD:    int(group.Fd()),
		Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWNET |
			syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC,
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // this kills all processes in its PID namespace
		_ = cmd.Wait()
		if t.Failed() {
			message, _ := os.ReadFile(filepath.Join(dir, "daemon.log"))
			t.Logf("at boot: %s\nthe daemon: %s", log, message[max(0, len(message)-4000):])
		}
	})
	return &machine{t: t, dir: dir, systemd: cmd.Process.Pid}
}

// controlGroup creates a cgroup v2 group for systemd and removes it when the test ends.
func controlGroup(t *testing.T) *os.File {
	t.Helper()
	out, err := exec.Command("findmnt", "-n", "-o", "TARGET", "-t", "cgroup2").Output()
	root, _, _ := strings.Cut(string(out), "\n")
	if err != nil || root == "" {
		t.Fatalf("no control groups of version 2 are mounted: %v", err)
	}
	dir, err := os.MkdirTemp(root, "bumpless-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // groups are removed from the leaves up, once their processes are gone
		for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			_ = exec.Command("find", dir, "-depth", "-type", "d", "-exec", "rmdir", "{}", ";").Run()
			if _, err := os.Stat(dir); os.IsNotExist(err) {
				return
			}
		}
		t.Errorf("cannot remove the control group %s", dir)
	})
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// run executes a command in the machine's namespaces and returns its output.
func (m *machine) run(words ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, "nsenter",
		append([]string{"-t", strconv.Itoa(m.systemd), "-a", "--"}, words...)...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (m *machine) must(words ...string) string {
	m.t.Helper()
	out, err := m.run(words...)
	if err != nil {
		m.t.Fatalf("%v: %v: %s", words, err, out)
	}
	return out
}

// property returns the value that systemd reports for a property of bumpless.service.
func (m *machine) property(name string) string {
	m.t.Helper()
	return m.must("systemctl", "show", "--value", "-p", name, "bumpless.service")
}

// until polls ok and fails the test if it does not return true within limit.
func (m *machine) until(what string, limit time.Duration, ok func() bool) {
	m.t.Helper()
	for end := time.Now().Add(limit); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			m.t.Fatalf("waited %v until %s", limit, what)
		}
	}
}

// site creates the files for a site with one server and one guest, whose kernel just halts.
func site(t *testing.T) (dir string, outlet *outlet) {
	t.Helper()
	dir, err := os.MkdirTemp("", "bl-") // keep it short, because a socket path is limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	a, err := pki.Init(filepath.Join(dir, "pki"), "test")
	if err == nil {
		err = a.Host("host-a", net.IPv4(10, 77, 1, 1))
	}
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf(`version: 1
site: test
state_dir: %[1]s/state
pki_dir: %[1]s/pki
qemu: {accel: tcg}
hosts:
  - {name: host-a, role: server, lan_a: 10.77.1.1, memory_for_guests_mib: 64, bus_bridge: br-bus, watchdog: {kind: power-strip, path: %[1]s/outlet}}
guests:
  - {name: main1, memory_mib: 16, kernel: %[1]s/kernel, initrd: %[1]s/initrd, mac: "52:54:00:00:01:01", budget_ms: 300}
`, dir)
	for name, content := range map[string][]byte{"site.yaml": []byte(text), "kernel": haltingKernel(), "initrd": {0}} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := testbed.Provision("/", dir+"/host.yaml", dir+"/site.yaml"); err != nil {
		t.Fatal(err)
	}
	return dir, plugIn(t, filepath.Join(dir, "outlet"))
}

// haltingKernel returns the smallest image that a boot loader accepts as Linux (Documentation/arch/x86/boot.rst, "The
// Real-Mode Kernel Header"). Its code only halts the CPU.
func haltingKernel() []byte {
	k := make([]byte, 4096)
	k[0x1f1] = 1                                    // setup_sects
	copy(k[0x200:], []byte{0xeb, 0x66})             // jump over the header
	copy(k[0x202:], "HdrS")                         //
	binary.LittleEndian.PutUint16(k[0x206:], 0x202) // version 2.02
	k[0x211] = 1                                    // LOADED_HIGH
	copy(k[0x268:], []byte{0xf4, 0xeb, 0xfd})       // hlt; jmp to it
	return k
}
