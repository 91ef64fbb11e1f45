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
	emulator.BecomeOperator() // the witness is started so
	os.Exit(m.Run())
}

// A site whose servers run Xen: it starts a guest, moves it there and back, pauses it, and starts it anew when
// its host loses power.
func TestE2EXenASiteRunsMovesAndRestoresAGuest(t *testing.T) {
	root, err := filepath.Abs(repo.Root())
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(root) // Prepare compiles
	began := time.Now()
	say := func(what string) { t.Logf("%5.1f s  %s", time.Since(began).Seconds(), what) }
	parts, err := xen.Prepare(t.Context(), "out/cache", "out/xen-site", say)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	s, err := site.Start(ctx, parts, filepath.Join(root, "out/xen-site/run"), say)
	defer s.Stop()
	if err != nil {
		t.Fatalf("%v\n%s", err, s.Logs())
	}
	v := visit{t, ctx, s, say}
	first := v.verified(site.Servers[0], protection.Report{})
	say("the guest runs on " + site.Servers[0])
	there := v.move(site.Servers[1], first)
	back := v.move(site.Servers[0], there)
	v.pause(site.Servers[0], back)
	v.cutPower(site.Servers[0], site.Servers[1], back)
}

// visit is a test of a site.
type visit struct {
	t   *testing.T
	ctx context.Context
	*site.Site
	say func(string)
}

// verified waits until the guest is heard from a host, and has looked at all of its memory there since
// its last report; zero: since its start.
func (v visit) verified(host string, last protection.Report) protection.Report {
	v.t.Helper()
	want := uint64(1)
	for began := time.Now(); time.Since(began) < 5*time.Minute; time.Sleep(200 * time.Millisecond) {
		r, _, err := v.Bus.Await(host, 5*time.Minute)
		if err != nil {
			v.t.Fatalf("%v\n%s", err, v.Logs())
		}
		if want == 1 && r.BootID == last.BootID {
			want = r.VerifyPasses + 2 // the pass that the move interrupted, and a whole one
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

// move the guest, as a person does.
func (v visit) move(to string, last protection.Report) protection.Report {
	v.t.Helper()
	v.Bus.Gap()
	began := time.Now()
	out, err := v.Hosts[to].Run(v.ctx, site.Bumpless+"move "+site.Guest+" "+to)
	if err != nil {
		v.t.Fatalf("%v\n%s", err, v.Logs())
	}
	v.say(fmt.Sprintf("moved to %s in %.1f s, not heard for %v: %s", to, time.Since(began).Seconds(), v.Bus.Gap().Round(time.Millisecond), out))
	r := v.verified(to, last)
	if r.BootID != last.BootID {
		v.t.Fatalf("the guest has the boot ID %d after the move, %d before; want the same", r.BootID, last.BootID)
	}
	return r
}

// pause the guest, and let it run on.
func (v visit) pause(host string, last protection.Report) {
	v.t.Helper()
	order := func(words string) {
		if _, err := v.Hosts[host].Run(v.ctx, site.Bumpless+words+" "+site.Guest); err != nil {
			v.t.Fatalf("%v\n%s", err, v.Logs())
		}
	}
	order("pause --yes")
	time.Sleep(time.Second) // its last frames are on their way
	if _, _, err := v.Bus.Await(host, 3*time.Second); err == nil {
		v.t.Error("the paused guest is heard")
	}
	order("unpause")
	if r := v.verified(host, last); r.BootID != last.BootID {
		v.t.Fatal("the guest was started anew after its pause")
	}
	v.say("the guest was paused, and runs on")
}

// cutPower of the guest's host.
func (v visit) cutPower(from, to string, last protection.Report) {
	v.t.Helper()
	cut := time.Now()
	v.Hosts[from].Kill()
	v.say("the power of " + from + " is cut")
	if _, _, err := v.Bus.Await(to, 6*time.Minute); err != nil {
		v.t.Fatalf("%v\n%s", err, v.Logs())
	}
	v.say(fmt.Sprintf("the guest is heard from %s, %.1f s after the cut", to, time.Since(cut).Seconds()))
	if r := v.verified(to, protection.Report{}); r.BootID == last.BootID {
		v.t.Errorf("the guest has the boot ID %d on both hosts; want it started anew", r.BootID)
	}
	if boots := v.Bus.Boots(); len(boots) != 2 {
		v.t.Errorf("guests were heard with the boot IDs %v in turn; want one after the other", boots)
	}
}
