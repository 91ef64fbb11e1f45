package ether

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// insideVariable is set for the child process that runs the tests in its own network namespace, where it may open raw
// sockets and create interfaces.
const insideVariable = "BUMPLESS_ETHER_TEST_INSIDE"

// noNamespace is the child's exit status if it cannot use its network namespace.
const noNamespace = 97

func TestMain(m *testing.M) {
	if os.Getenv(insideVariable) == "" {
		os.Exit(runInside())
	}
	if err := ip("link", "set", "lo", "up"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(noNamespace)
	}
	os.Exit(m.Run())
}

// runInside runs the tests in a new network namespace. It tries a user namespace first, and otherwise needs root.
func runInside() int {
	status := noNamespace
	for _, user := range []bool{true, false} {
		cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
		cmd.Args[0] = os.Args[0]
		cmd.Env = append(os.Environ(), insideVariable+"=1")
		cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
		if user {
			cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
			cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
			cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
		}
		err := cmd.Run()
		if cmd.ProcessState != nil {
			status = cmd.ProcessState.ExitCode()
		} else {
			fmt.Fprintln(os.Stderr, "enter a network namespace:", err)
		}
		if status != noNamespace {
			break
		}
	}
	if status == noNamespace {
		fmt.Fprintln(os.Stderr, "the raw socket tests need a network namespace, which this kernel allows only for root")
	}
	return status
}

func ip(args ...string) error {
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %v: %w: %s (package iproute2: run `make deps`)", args, err, out)
	}
	return nil
}

var pairs atomic.Int32

// wire creates a veth pair and returns the names of its two interfaces.
func wire(t *testing.T) (left, right string) {
	t.Helper()
	n := pairs.Add(1)
	left, right = fmt.Sprintf("left%d", n), fmt.Sprintf("right%d", n)
	if err := ip("link", "add", left, "type", "veth", "peer", "name", right); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := ip("link", "del", left); err != nil {
			t.Error(err)
		}
	})
	bringUp(t, left, right)
	return left, right
}

// bringUp brings the interfaces up and waits for their carriers, because frames are dropped until then.
func bringUp(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := ip("link", "set", name, "up"); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range names {
		for end := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
			ifc, err := net.InterfaceByName(name)
			if err != nil {
				t.Fatal(err)
			}
			if ifc.Flags&net.FlagRunning != 0 {
				break
			}
			if time.Now().After(end) {
				t.Fatalf("%s has no carrier", name)
			}
		}
	}
}
