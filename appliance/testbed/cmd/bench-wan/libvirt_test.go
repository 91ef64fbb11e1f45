package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/cli"
	"bumpless/appliance/identity/pki"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/testbed/repo"
	"bumpless/migrate/relay"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "relay" {
		p := cli.Program{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}
		os.Exit(p.Main(context.Background(), os.Args[1:]))
	}
	testbed.Enter()
	os.Exit(m.Run())
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is two hosts with libvirt and a relay each, joined by a simulated WAN link.
type site struct {
	t        *testing.T
	bed      *testbed.Bed
	link     *link
	observer *observer.Observer
	settings protection.Settings
}

func newSite(t *testing.T, l line, relayFlags ...string) *site {
	t.Helper()
	// The length of a socket path is limited, and t.TempDir() may be too long.
	dir, err := os.MkdirTemp("", "wan")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &site{t: t, settings: protection.Defaults()}
	s.bed, err = testbed.New(testbed.Options{Hosts: hostNames, Dir: dir})
	must(t, err)
	t.Cleanup(func() { must(t, s.bed.Close()) })
	s.link = newLink(l)
	stop, err := s.bed.Through("host-a", testbed.LANA, s.link.carry)
	must(t, err)
	t.Cleanup(func() { _ = stop() })
	s.observer, err = observer.New(map[string]string{
		"host-a": testbed.Port("host-a", testbed.Bus),
		"host-b": testbed.Port("host-b", testbed.Bus),
	})
	must(t, err)
	t.Cleanup(s.observer.Close)
	ca, err := pki.Init(dir+"/pki", "relays")
	must(t, err)
	hosts := "127.0.0.1 localhost\n"
	for i, name := range hostNames {
		address := testbed.Address(i+1, testbed.LANA)
		must(t, ca.Relay(address))
		hosts += address + " " + name + "\n"
	}
	started := make(chan error, len(hostNames))
	for i, name := range hostNames {
		go func() {
			h := s.bed.Host(name)
			err := startLibvirt(s.within(time.Minute), h, hosts)
			if err == nil {
				own, peer := testbed.Address(i+1, testbed.LANA), testbed.Address(2-i, testbed.LANA)
				words := append([]string{"relay", "--install", "--peer", peer, "--cert", dir + "/pki/" + own + ".crt",
					"--memory-mib", "256", "--log-level", "debug", "--status-socket",
					testbed.DiskDir + "/relay.sock"}, relayFlags...)
				_, err = h.Exec(s.within(time.Minute), "sh", "-c", fmt.Sprintf("exec >%s/relay.log 2>&1; exec %s %s &",
					testbed.DiskDir, self(t), strings.Join(words, " ")))
			}
			started <- err
		}()
	}
	must(t, errors.Join(<-started, <-started))
	t.Cleanup(func() {
		for _, name := range hostNames {
			text, _ := os.ReadFile(filepath.Join(dir, name, "relay.log"))
			t.Logf("relay of %s:\n%s", name, text)
			if t.Failed() {
				text, _ = os.ReadFile(filepath.Join(dir, name, "daemon.log"))
				t.Logf("libvirtd of %s:\n%s", name, text)
			}
		}
	})
	return s
}

func self(t *testing.T) string {
	path, err := os.Executable()
	must(t, err)
	return path
}

func (s *site) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	s.t.Cleanup(cancel)
	return ctx
}

func guestFile(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(repo.Root() + "/out/cache/" + name)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		t.Fatalf("the protection guest is missing (%v): run `make guest`", err)
	}
	return path
}

// boot starts the guest on host-a and waits until it has verified its memory.
func (s *site) boot() {
	s.t.Helper()
	xml := filepath.Join(s.bed.Host("host-a").Dir, "prot.xml")
	must(s.t, os.WriteFile(xml,
		[]byte(domain(guestFile(s.t, "guest-vmlinuz"), guestFile(s.t, "guest-initrd"), 160, s.settings)), 0o644))
	_, err := virsh(s.within(time.Minute), s.bed.Host("host-a"), "create", testbed.DiskDir+"/prot.xml")
	must(s.t, err)
	_, err = s.observer.Wait(s.settings.GocbRef, 2*time.Minute,
		func(x testbed.Sighting) bool { return x.Report.VerifyPasses >= 1 })
	must(s.t, err)
}

// migrate runs `virsh migrate --live` on the host from.
func (s *site) migrate(from, to string, flags ...string) error {
	words := append([]string{"migrate", "--live"}, flags...)
	_, err := virsh(s.within(time.Minute), s.bed.Host(from),
		append(words, "prot", "qemu+tcp://"+testbed.Address(s.bed.Host(to).Number, testbed.LANA)+"/system")...)
	return err
}

// intactOn checks that the guest runs only on the given host and that its memory is not corrupt.
func (s *site) intactOn(host string) {
	s.t.Helper()
	from := time.Now()
	start, err := s.observer.Wait(s.settings.GocbRef, 30*time.Second, func(x testbed.Sighting) bool {
		return x.At.After(from) && x.Source == host
	})
	must(s.t, err)
	last, err := s.observer.Wait(s.settings.GocbRef, time.Minute, func(x testbed.Sighting) bool {
		return x.Report.VerifyPasses >= start.Report.VerifyPasses+2
	})
	must(s.t, err)
	if last.Report.CorruptPages != 0 || last.Report.BootID != start.Report.BootID {
		s.t.Fatalf("the guest reports %+v; want no corrupt page", last.Report)
	}
	for _, x := range s.observer.Between(s.settings.GocbRef, start.At, time.Now())[1:] {
		if x.Source != host {
			s.t.Fatalf("the guest also sends frames from %s", x.Source)
		}
	}
}

// relayed returns what host-a's relay reports about the last migration that it forwarded.
func (s *site) relayed() relay.Migration { return s.relayedBy("host-a") }

func (s *site) relayedBy(host string) relay.Migration {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	status, err := relay.Ask(ctx, s.bed.Host(host).Dir+"/relay.sock")
	if err != nil || len(status.Migrations) == 0 {
		return relay.Migration{}
	}
	return status.Migrations[len(status.Migrations)-1]
}

// blackout returns the largest gap between two frames of the guest since the given time, minus their normal period.
func (s *site) blackout(since time.Time) time.Duration {
	gap, _ := s.observer.Between(s.settings.GocbRef, since, time.Now()).LargestGapUntil(time.Now(), time.Now())
	return gap - s.settings.GoosePeriod
}

// The test uses the distribution's unmodified libvirt and QEMU, which are unaware of the relays.
func TestE2EVirshMigratesThroughThePair(t *testing.T) {
	const limit = 2 * time.Second
	s := newSite(t, line{BitsPerS: 1e9, OneWay: 25 * time.Millisecond}, "--max-stop", limit.String())
	s.boot()

	// Stall the link as soon as the guest is stopped. The guest must resume on the source in time.
	began := time.Now()
	stalled := make(chan bool)
	go func() {
		defer close(stalled)
		for time.Since(began) < time.Minute {
			if s.relayed().State == relay.Stopped {
				s.link.stalled.Store(true)
				time.Sleep(2 * limit)
				s.link.stalled.Store(false)
				return
			}
			time.Sleep(time.Millisecond)
		}
	}()
	err := s.migrate("host-a", "host-b")
	<-stalled
	blackout, migration := s.blackout(began), s.relayed()
	t.Logf("with a stalled link: blackout %v; relay: %+v; virsh: %v", blackout, migration, err)
	if err == nil || migration.State != relay.RolledBack {
		t.Fatalf("virsh migrate over a stalled link = %v, the relay reports %q; want an error and %q",
			err, migration.State, relay.RolledBack)
	}
	s.intactOn("host-a")
	if list, err := virsh(s.within(time.Minute), s.bed.Host("host-b"), "list", "--all", "--name"); err != nil ||
		list != "" {
		t.Errorf("host-b has %q, %v; want no instance", list, err)
	}

	for _, c := range []struct {
		from, to string
		flags    []string
		kind     string
	}{
		{"host-a", "host-b", nil, "QEMU"},
		{"host-b", "host-a", []string{"--p2p"}, "QEMU"}, // the source's libvirtd controls the migration
		{"host-a", "host-b", []string{"--parallel", "--parallel-connections", "3"}, "multifd channel"},
	} {
		began = time.Now()
		must(t, s.migrate(c.from, c.to, c.flags...))
		took := time.Since(began)
		s.intactOn(c.to)
		migration = s.relayedBy(c.from)
		t.Logf("virsh migrate %v took %v; blackout %v; relay: %+v", c.flags, took, s.blackout(began), migration)
		if understood := migration.StopMs > 0 && migration.Saved() > 0; migration.State != relay.Done ||
			migration.Kind != c.kind || understood != (c.kind == "QEMU") {
			t.Errorf("virsh migrate %v: the relay reports %+v; want a finished %s migration, "+
				"with stop time and savings only for a plain QEMU stream", c.flags, migration, c.kind)
		}
	}
}
