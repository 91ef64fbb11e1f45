package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/testbed"
)

// asProgram is the environment variable that makes the test binary run as the bumpless program.
const asProgram = "BUMPLESS_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		os.Exit(run(os.Args[1:]))
	}
	os.Exit(m.Run())
}

// loopback returns an address in 127/8 that is derived from the process ID, so that concurrent test runs do not
// collide.
func loopback() string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 64+pid>>16&63, pid>>8&255, pid&255)
}

func program(args ...string) *exec.Cmd {
	c := exec.Command("/proc/self/exe", args...)
	c.Env = append(os.Environ(), asProgram+"=1")
	return c
}

// A migrator writes progress to its daemon. If the daemon dies after COMMIT, the migrator must still finish the move.
func TestMigratorSurvivesClosedOutput(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	r.Close()
	c := program("migrator", "source")
	c.Stdin, c.Stdout = strings.NewReader("{}\n"), w
	err = c.Run()
	status := c.ProcessState.Sys().(syscall.WaitStatus)
	if !status.Exited() || status.ExitStatus() != 1 {
		t.Errorf("migrator = %v; want it to end by itself with exit status 1", err)
	}
}

// At host shutdown, every process gets SIGTERM at the same time. A migrator may be in the middle of a move, so it must
// exit only when its daemon closes its input.
func TestMigratorIgnoresSIGTERM(t *testing.T) {
	c := program("migrator", "source")
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	// Write more than a pipe buffers. When Write returns, the migrator has started to read.
	if _, err := in.Write(bytes.Repeat([]byte(" "), 256<<10)); err != nil {
		t.Fatal(err)
	}
	if err := c.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	time.Sleep(100 * time.Millisecond)
	in.Close()
	err = c.Wait()
	if status := c.ProcessState.Sys().(syscall.WaitStatus); !status.Exited() {
		t.Errorf("migrator after SIGTERM = %v; want it to go on until its input ends", err)
	}
}

func TestCheckOfExampleSite(t *testing.T) {
	var errs bytes.Buffer
	c := program("config", "check", "config/example.yaml")
	c.Stderr = &errs
	out, err := c.Output()
	if err != nil || !strings.Contains(string(out), "failover delay 10.01s = lease 3s") {
		t.Errorf("check = %v %s %s; want the failover delay of the example", err, out, &errs)
	}
}

// newSite sets up a site with one witness and its certificates, and returns its directory.
func newSite(t *testing.T, more string) (dir string) {
	dir, err := os.MkdirTemp("", "bl")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	address := loopback()
	site := "version: 1\nsite: t\nstate_dir: " + dir + "/s\nrun_dir: " + dir + "/r\npki_dir: " + dir +
		"/p\nhosts:\n  - {name: h, role: witness, lan_a: " + address + more + "}\n"
	if err := os.WriteFile(dir+"/site.yaml", []byte(site), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"pki", "init", dir + "/p", "t"},
		{"pki", "issue", "h", "HOST", address, "--ca-dir", dir + "/p"}} {
		if out, err := program(args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v %s", args, err, out)
		}
	}
	if err := testbed.Provision("/", dir+"/host.yaml", dir+"/site.yaml"); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestDaemonNeedsUsableWatchdog(t *testing.T) {
	dir := newSite(t, ", watchdog: {kind: device, path: /nonexistent/watchdog}")
	out, err := program("run", "--host-file", dir+"/host.yaml", "--host", "h", "--log-level", "error").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "is its driver loaded?") {
		t.Errorf("run = %v %s; want it refused for its watchdog", err, out)
	}
	endHolder(t, dir+"/r/watchdog.sock")
}

// endHolder kills the watchdog holder, which by design outlives the daemon.
func endHolder(t *testing.T, socket string) {
	c, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: socket, Net: "unixpacket"})
	if err != nil {
		t.Fatal("no holder is left: ", err)
	}
	defer c.Close()
	raw, err := c.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	err = raw.Control(func(fd uintptr) {
		peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		if err != nil {
			t.Error(err)
		} else if err := syscall.Kill(int(peer.Pid), syscall.SIGKILL); err != nil {
			t.Error(err)
		}
	})
	if err != nil {
		t.Error(err)
	}
}

// SIGTERM shuts the daemon down cleanly. Guests are separate processes and keep running.
func TestSIGTERMEndsTheDaemonWithStatus0(t *testing.T) {
	dir := newSite(t, "")
	var err error
	var log bytes.Buffer
	daemon := program("run", "--host-file", dir+"/host.yaml", "--host", "h", "--log-level", "error")
	daemon.Stderr = &log
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	var out []byte
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		// fails before the daemon listens, and after the first success
		_ = program("site", "recover", "--host-file", dir+"/host.yaml").Run()
		out, err = program("status", "--json", "--host-file", dir+"/host.yaml").CombinedOutput()
		if err == nil && strings.Contains(string(out), `"leader":"h"`) {
			break
		}
	}
	if !strings.Contains(string(out), `"leader":"h"`) {
		t.Errorf("status = %v %s; want h as the leader", err, out)
	}
	if err := daemon.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	kill := time.AfterFunc(10*time.Second, func() { _ = daemon.Process.Kill() }) // fails only if the daemon has exited
	defer kill.Stop()
	if err := daemon.Wait(); err != nil {
		t.Errorf("run after SIGTERM = %v; want exit status 0; log: %s", err, &log)
	}
}
