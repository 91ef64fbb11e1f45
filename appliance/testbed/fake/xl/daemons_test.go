package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/protection"
)

func TestMain(m *testing.M) {
	e2e.Suite{PerCPU: 1, Programs: []string{e2e.Bumpless, e2e.FakeXL}}.Main(m)
}

const (
	hostA = "host-a"
	hostB = "host-b"
	guest = "prot1"

	budgetMs = 2500
)

// site is a cluster with real daemons and the fake xl.
type site struct {
	*testing.T
	*testbed.Cluster
	binary string
}

func newSite(t *testing.T) *site {
	t.Helper()
	t.Setenv("PATH", filepath.Dir(e2e.Program(e2e.FakeXL))+":"+os.Getenv("PATH"))
	c := e2e.StartCluster(t, testbed.ClusterOptions{
		Kernel:          "/dev/null",
		Initrd:          "/dev/null",
		Hosts:           []string{hostA, hostB, testbed.WitnessHost},
		Timing:          testbed.DefaultTiming(),
		Policy:          "bumpless",
		MarginMs:        100,
		EditSite:        underXen,
		NoSampledValues: true,
		Guests: []testbed.GuestOptions{
			{Name: guest, MemoryMiB: 128, BudgetMs: budgetMs, Preferred: hostA, Settings: protection.Defaults()},
		},
	})
	return &site{T: t, Cluster: c, binary: c.Options().Binary}
}

// underXen changes a configuration for QEMU into one for Xen.
func underXen(file string) string {
	file = strings.ReplaceAll(file, "    role: server\n", "    role: server\n    hypervisor: xen\n")
	return strings.ReplaceAll(file, "  - name: "+guest+"\n", "  - name: "+guest+"\n    hypervisor: xen\n")
}

// run runs a shell command on a host and returns its output.
func (s *site) run(host, command string) (string, error) {
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	out, err := s.Bed.Host(host).Exec(ctx, "sh", "-c", command)
	return string(out), err
}

// runsOnlyOn waits until the guest's only domain is on the given host, and returns its boot time.
func (s *site) runsOnlyOn(host string) string {
	s.Helper()
	_, boot := s.runsOnce(host)
	return boot
}

// runsOnce waits until the guest's only domain is on one of the hosts. It returns that host and the boot time.
func (s *site) runsOnce(hosts ...string) (host, boot string) {
	s.Helper()
	var lists string
	for end := time.Now().Add(40 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		lists, host = "", ""
		domains := 0
		for _, h := range []string{hostA, hostB} {
			if !s.Bed.Host(h).On() {
				continue
			}
			out, _ := s.run(h, "xl list | grep bumpless") // grep fails if there is no domain
			lists += h + ": " + out + "\n"
			domains += strings.Count(out, "bumpless.")
			if strings.Contains(out, running) &&
				!strings.Contains(out, "--incoming") && !strings.Contains(out, "--migratedaway") {
				host = h
			}
		}
		if domains == 1 && slices.Contains(hosts, host) {
			boot, err := s.run(host, "cat $(ls -t /run/xen/*.boot | head -n 1)")
			if err != nil {
				s.Fatal(err)
			}
			return host, boot
		}
	}
	s.Fatalf("want the guest to run on exactly one of %s; xl list prints\n%s", hosts, lists)
	return "", ""
}

// move runs `bumpless guest move` as an operator would, and returns its output.
func (s *site) move(to string) (string, error) {
	return s.run(to, s.binary+" --site "+s.SiteFile()+" guest move "+guest+" "+to+" 2>&1")
}

// The daemons start a guest under Xen, move it, roll a move back, and restart the guest when its host loses power.
// There is never more than one instance.
func TestE2EXenDaemonsMoveAndRestoreAGuest(t *testing.T) {
	s := newSite(t)
	onHostA := func(st api.Status) bool { return len(st.Guests) == 1 && st.Guests[0].Owner == hostA }
	if _, err := s.Wait(time.Minute, "the guest on "+hostA, onHostA); err != nil {
		t.Fatal(err)
	}
	boot := s.runsOnlyOn(hostA)
	same := func(what, host string) {
		t.Helper()
		if b := s.runsOnlyOn(host); b != boot {
			t.Errorf("%s: the guest was started at %s; want %s, as before", what, b, boot)
		}
	}
	if out, err := s.move(hostB); err != nil || strings.Contains(out, " decides") {
		t.Fatalf("%s: %v; want it moved, and never in doubt", out, err)
	}
	same("moved", hostB)
	if _, err := s.run(hostB, "touch /run/xen/slow"); err != nil {
		t.Fatal(err)
	}
	if out, err := s.move(hostA); err == nil || !strings.Contains(out, "rolled back") {
		t.Errorf("xl takes longer than the budget: %s; want the move rolled back", out)
	}
	same("rolled back", hostB)
	if err := s.Bed.Host(hostB).PowerCut(); err != nil {
		t.Fatal(err)
	}
	if b := s.runsOnlyOn(hostA); b == boot {
		t.Error("the guest has the same boot time after its host lost power; want it restarted")
	}
}
