package xen

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/testbed/emulator"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/testbed/repo"
	"bumpless/appliance/testbed/xen"
	"bumpless/appliance/testbed/xen/site"
)

func TestMain(m *testing.M) {
	emulator.BecomeOperator() // the witness runs through emulator.LAN.Operator
	os.Exit(m.Run())
}

// A site with Xen servers starts a guest, moves it there and back, and restarts it after a power cut.
func TestE2EXenASiteRunsMovesAndRestoresAGuest(t *testing.T) {
	root, err := filepath.Abs(repo.Root())
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(root) // Prepare compiles Go packages
	began := time.Now()
	progress := func(what string) { t.Logf("%5.1f s  %s", time.Since(began).Seconds(), what) }
	parts, err := xen.Prepare(t.Context(), "out/cache", "out/xen-site", progress)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	s, err := site.Start(ctx, parts, filepath.Join(root, "out/xen-site/run"), progress)
	defer s.Stop()
	if err != nil {
		t.Fatalf("%v\n%s", err, s.Logs())
	}
	v := siteTest{t, ctx, s, progress}
	first := v.verified(site.Servers[0], protection.Report{})
	progress("the guest runs on " + site.Servers[0])
	there := v.move(site.Servers[1], first)
	back := v.move(site.Servers[0], there)
	v.cutPower(site.Servers[0], site.Servers[1], back)
}

// siteTest holds the state of a test on a Xen site.
type siteTest struct {
	t   *testing.T
	ctx context.Context
	*site.Site
	progress func(string)
}

// verified waits until the guest runs on the host and has verified all its memory there.
// last is the guest's previous report, or the zero value after a boot.
func (v siteTest) verified(host string, last protection.Report) protection.Report {
	v.t.Helper()
	want := uint64(1)
	for began := time.Now(); time.Since(began) < 5*time.Minute; time.Sleep(200 * time.Millisecond) {
		r, _, err := v.Bus.Await(host, 5*time.Minute)
		if err != nil {
			v.t.Fatalf("%v\n%s", err, v.Logs())
		}
		if want == 1 && r.BootID == last.BootID {
			want = r.VerifyPasses + 2 // the memory check that the move interrupted, plus a complete one
		}
		if r.CorruptPages > 0 {
			v.t.Fatalf("the guest found %d corrupt pages on %s", r.CorruptPages, host)
		}
		if r.VerifyPasses >= want {
			return r
		}
	}
	v.t.Fatalf("the guest does not verify its memory on %s\n%s", host, v.Logs())
	return protection.Report{}
}

// move moves the guest with the CLI, and checks that it did not reboot.
func (v siteTest) move(to string, last protection.Report) protection.Report {
	v.t.Helper()
	v.Bus.Gap()
	began := time.Now()
	out, err := v.Hosts[to].Run(v.ctx, site.Bumpless+"guest move "+site.Guest+" "+to)
	if err != nil {
		v.t.Fatalf("%v\n%s", err, v.Logs())
	}
	v.progress(fmt.Sprintf("moved to %s in %.1f s, blackout %v: %s",
		to, time.Since(began).Seconds(), v.Bus.Gap().Round(time.Millisecond), out))
	r := v.verified(to, last)
	if r.BootID != last.BootID {
		v.t.Fatalf("the guest has the boot ID %d after the move, %d before; want the same", r.BootID, last.BootID)
	}
	return r
}

// cutPower cuts the power of the guest's host, and checks that the guest fails over to the other host.
func (v siteTest) cutPower(from, to string, last protection.Report) {
	v.t.Helper()
	cut := time.Now()
	v.Hosts[from].Kill()
	v.progress("the power of " + from + " is cut")
	if _, _, err := v.Bus.Await(to, 6*time.Minute); err != nil {
		v.t.Fatalf("%v\n%s", err, v.Logs())
	}
	v.progress(fmt.Sprintf("first frame from %s, %.1f s after the cut", to, time.Since(cut).Seconds()))
	if r := v.verified(to, protection.Report{}); r.BootID == last.BootID {
		v.t.Errorf("the guest has the boot ID %d on both hosts; want it restarted", r.BootID)
	}
	if boots := v.Bus.Boots(); len(boots) != 2 {
		v.t.Errorf("the sequence of boot IDs is %v; want exactly two, not interleaved", boots)
	}
}
