package xen

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/vm"
	"bumpless/migrate/xen"
)

// setDomain replaces all domains of the fake xl by one with the given name and flags.
func setDomain(t *testing.T, dir, name, flags string) {
	t.Helper()
	old, _ := filepath.Glob(filepath.Join(dir, "domains/*"))
	for _, path := range old {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	for file, text := range map[string]string{".id": "7\n", ".flags": flags} {
		if err := os.WriteFile(filepath.Join(dir, "domains", name+file), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func domainsLeft(dir string) []string {
	left, _ := filepath.Glob(filepath.Join(dir, "domains/*.id"))
	return left
}

// No xl process monitors the domain, so the daemon must destroy it to free its memory.
func TestShutDownDomainIsDestroyed(t *testing.T) {
	for _, flags := range []string{"---s--", "---sr-", "---sc-"} {
		r, dir := testRunner(t)
		if err := r.Start(t.Context(), "g", 3, false); err != nil {
			t.Fatal(err)
		}
		setDomain(t, dir, "bumpless.g.3", flags)
		if instances := find(t, r); len(instances) != 0 {
			t.Errorf("Find() with a domain %s = %+v; want none", flags, instances)
		}
		if left := domainsLeft(dir); len(left) != 0 {
			t.Errorf("a domain %s is left: %v", flags, left)
		}
	}
}

// A guest that crashes just after a move must no longer count as waiting for that move. Otherwise the HA agent would
// wait forever and never restart it.
func TestCrashedIncomingDomainIsGone(t *testing.T) {
	r, dir := testRunner(t)
	if err := r.Start(t.Context(), "g", 4, true); err != nil {
		t.Fatal(err)
	}
	setDomain(t, dir, "bumpless.g.4", "---sc-")
	if instances := find(t, r); len(instances) != 0 {
		t.Errorf("Find() = %+v; want none", instances)
	}
}

// A daemon that exits just after it unpauses a new domain leaves the marker file "unstarted" behind, although the
// domain is running.
func TestStaleMarkerKeepsTheDomain(t *testing.T) {
	r, dir := testRunner(t)
	if err := r.Start(t.Context(), "g", 3, false); err != nil {
		t.Fatal(err)
	}
	touch(t, r.Dir("g", 3), unstarted)
	if instances := find(t, r); len(instances) != 1 || instances[0].State != vm.Running {
		t.Fatalf("Find() = %+v; want the instance, running", instances)
	}
	setDomain(t, dir, "bumpless.g.3", "---ss-") // suspended by a move
	if instances := find(t, r); len(instances) != 1 || instances[0].State != vm.Paused {
		t.Errorf("Find() while a move has suspended it = %+v; want the instance, paused", instances)
	}
	if len(domainsLeft(dir)) == 0 {
		t.Error("the domain was destroyed")
	}
}

// xl's hotplug scripts inherit its output pipes and keep running after xl is killed.
func TestKillDoesNotWaitForXLScripts(t *testing.T) {
	r, dir := testRunner(t)
	touch(t, dir, "slow")
	started := make(chan error, 1)
	go func() { started <- r.Start(t.Context(), "g", 3, false) }()
	for commands := ""; !strings.Contains(commands, "create"); time.Sleep(10 * time.Millisecond) {
		b, _ := os.ReadFile(filepath.Join(dir, "commands")) // the file may not exist yet
		commands = string(b)
	}
	time.Sleep(100 * time.Millisecond) // let the fake xl start its child process
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if _, err := r.Kill(ctx, "g", 3); err != nil {
		t.Error(err)
	}
}

func TestKillWorksWithNamelessDomain(t *testing.T) {
	r, dir := testRunner(t)
	setDomain(t, dir, "(null)", "-b----")
	for file, text := range map[string]string{"bumpless.g.3.id": "8\n", "bumpless.g.3.flags": "-b----"} {
		if err := os.WriteFile(filepath.Join(dir, "domains", file), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := r.Kill(t.Context(), "g", 3); !errors.Is(err, errNameless) {
		t.Errorf("Kill() = %v; want %v", err, errNameless)
	}
	if left := domainsLeft(dir); len(left) != 1 || filepath.Base(left[0]) != "(null).id" {
		t.Errorf("remaining domains = %v; want only the nameless domain", left)
	}
}

// xl prints (null) for a domain that has no name in xenstore.
func TestNamelessDomainIsAnError(t *testing.T) {
	line := func(flags string) string {
		return header + "(null)                                      20   128     1     " + flags + "    2083.7\n"
	}
	for _, flags := range []string{"r-----", "-b----", "------", "---ss-"} {
		if list, err := parseList(line(flags)); err == nil {
			t.Errorf("parseList() with a nameless domain %s = %+v; want an error", flags, list)
		}
	}
	for _, flags := range []string{"--p---", "--p--d", "---s--"} { // domains that are being created or destroyed
		if _, err := parseList(line(flags)); err != nil {
			t.Errorf("parseList() with a nameless domain %s: %v", flags, err)
		}
	}
}

func TestXLOutputIsLimited(t *testing.T) {
	r, dir := testRunner(t)
	if err := os.WriteFile(filepath.Join(dir, "xl"), []byte("#!/bin/bash\nexec head -c 100000000 /dev/zero\n"),
		0o755); err != nil {
		t.Fatal(err)
	}
	text, err := r.xl(t.Context(), "list")
	if err == nil || len(text) > 2*xen.MaxOutput {
		t.Errorf("xl() = %d bytes, %v; want an error, and at most %d bytes", len(text), err, xen.MaxOutput)
	}
}

// When asked to resume a guest, the xl process of its move replies first, and only then renames and resumes the domain.
func TestContinueWaitsForResume(t *testing.T) {
	r, dir := testRunner(t)
	if err := r.Start(t.Context(), "g", 3, false); err != nil {
		t.Fatal(err)
	}
	setDomain(t, dir, "bumpless.g.3--migratedaway", "---ss-")
	move := filepath.Join(r.RunDir, "moves", "g-2")
	if err := errors.Join(os.MkdirAll(move, 0o700),
		os.WriteFile(filepath.Join(move, "domain"), []byte("bumpless.g.3"), 0o600)); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", filepath.Join(move, "xl.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	resumed := make(chan struct{})
	go func() {
		defer close(resumed)
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		_, _ = c.Write([]byte("ok\n")) // a failed write shows up as an error from Continue
		time.Sleep(200 * time.Millisecond)
		setDomain(t, dir, "bumpless.g.3", "-b----")
	}()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := r.Continue(ctx, "g", 3); err != nil {
		t.Error(err)
	}
	<-resumed
}
