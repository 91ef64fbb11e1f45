package drill

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// insideVariable is set in the environment of the test process that runs in its own network namespace.
const insideVariable = "BUMPLESS_DRILL_TEST_INSIDE"

func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == LinkCommand { // dispatch the subcommand like the real binary
		os.Exit(LinkMain(os.Args[2], os.Args[3]))
	}
	os.Exit(m.Run())
}

func TestLinkComesBackUpAutomatically(t *testing.T) {
	if os.Getenv(insideVariable) == "" {
		cmd := exec.Command("/proc/self/exe", "-test.run", t.Name(), "-test.v")
		cmd.Env = append(os.Environ(), insideVariable+"=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWNET | syscall.CLONE_NEWUSER,
			Pdeathsig:   syscall.SIGKILL,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		}
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "PASS") {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	for _, line := range []string{
		"link add lan0 type veth peer name lan1",
		"addr add 10.9.9.1/24 dev lan0",
		"link set lan0 up",
	} {
		if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s (package iproute2: run `make deps`)", line, err, out)
		}
	}
	up := func() bool {
		i, err := net.InterfaceByName("lan0")
		if err != nil {
			t.Fatal(err)
		}
		return i.Flags&net.FlagUp != 0
	}
	if err := TakeLinkDown("/proc/self/exe", "10.9.9.1", 1); err != nil || up() {
		t.Fatalf("TakeLinkDown() = %v, up: %v; want it down", err, up())
	}
	for end := time.Now().Add(10 * time.Second); !up(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the interface stays down")
		}
	}
	for address, want := range map[string]string{
		"10.9.9.2": "no interface has",
		"":         "no such LAN",
		"fe80::1":  "pull the cable",
	} {
		if err := TakeLinkDown("/proc/self/exe", address, 1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("TakeLinkDown(%q) = %v; want %q", address, err, want)
		}
	}
	if err := TakeLinkDown("/proc/self/exe", "10.9.9.1", maxLinkDown+1); err == nil || !up() {
		t.Errorf("TakeLinkDown() for too long = %v, up: %v; want an error, and the link as it was", err, up())
	}
}
