package replicated

import (
	"strings"
	"testing"

	"bumpless/ha/plan"
)

const diskPath = "/disks/scada.img"

// withDisk gives the guest a local disk.
func (l *log) withDisk(guest string) *log {
	l.t.Helper()
	spec := l.state.Guests[guest].GuestSpec
	spec.LocalDisk, spec.Replicate = true, true
	l.configure(SetConfig{Define: []DefineGuest{{GuestSpec: spec, Definition: guest, Disks: []string{diskPath}}}})
	return l
}

func TestDiskHostFollowsWrites(t *testing.T) {
	finish := func(l *log, o plan.Outcome) *log {
		m := l.state.Moves["scada"]
		l.do(asHost(m.From), Command{FinishMove: &FinishMove{ID: m.ID, Outcome: o}})
		return l
	}
	for _, c := range []struct {
		name string
		log  *log
		want string
	}{
		{"never run", site(t).withDisk("scada"), ""},
		{"started", site(t).withDisk("scada").place("scada", "a"), "a"},
		{"no local disk", site(t).place("scada", "a"), ""},
		{"a disk that was added while it runs", site(t).place("scada", "b").withDisk("scada"), "b"},
		{"being moved", site(t).withDisk("scada").place("scada", "a").move("scada", "b").ready("scada"), "a"},
		{"moved", finish(site(t).withDisk("scada").place("scada", "a").move("scada", "b").ready("scada"), plan.Moved),
			"b"},
		{"rolled back",
			finish(site(t).withDisk("scada").place("scada", "a").move("scada", "b").ready("scada"), plan.RolledBack),
			"a"},
		{"its host lost", site(t).withDisk("scada").place("scada", "a").gone("a"), "a"},
		{"both hosts lost in a move", site(t).withDisk("scada").place("scada", "a").move("scada",
			"b").ready("scada").doubt("scada").gone("b").gone("a"), "a"},
	} {
		if got := c.log.state.Guests["scada"].DiskHost; got != c.want {
			t.Errorf("%s: DiskHost = %q; want %q", c.name, got, c.want)
		}
	}
}

func TestRemovingLocalDiskFreesGuest(t *testing.T) {
	l := site(t).withDisk("scada").place("scada", "a").gone("a")
	spec := l.state.Guests["scada"].GuestSpec
	spec.LocalDisk = false
	l.setSpec(spec)
	l.place("scada", "b")
}

var engineerEve = Requester{Name: "eve", Role: roleMayForce}

// marked makes the host of scada's disk confirm the newest generation, and returns the image that it then has.
func (l *log) marked() Image {
	l.t.Helper()
	g := l.state.Guests["scada"]
	image := Image{Exists: true, ID: g.Disks.List[0].ID, Generation: g.Disks.Issued}
	l.do(asHost(g.DiskHost), Command{ConfirmDisks: &ConfirmDisks{Host: g.DiskHost, Guest: "scada",
		Generation: image.Generation, IDs: []string{image.ID}}})
	return image
}

// stops reports the end of scada's instance. A fault means that the instance was refused its image.
func (l *log) stops(fault *DiskFault) *log {
	l.t.Helper()
	g := l.state.Guests["scada"]
	l.do(asHost(g.Owner), Command{ReportStopped: &ReportStopped{Host: g.Owner, Guest: "scada", Epoch: g.Instance,
		NeverRan: fault != nil, DiskFault: fault}})
	return l
}

func TestImagesAreIdentifiedByIDAndGeneration(t *testing.T) {
	l := replicated(t)
	if f := l.state.Guests["scada"].Disks.MayStart(diskPath, Image{Exists: true}); f != nil {
		t.Errorf("MayStart(a new disk without a mark) = %v; want nil", f)
	}
	current := l.marked()
	g := l.state.Guests["scada"]
	for _, c := range []struct {
		name      string
		change    func(*Image)
		fault     DiskFaultKind
		treatment Treatment
	}{
		{"current", func(*Image) {}, "", Resynchronise},
		{"missing", func(i *Image) { *i = Image{} }, ImageMissing, Create},
		{"old", func(i *Image) { i.Generation-- }, ImageOld, Resynchronise},
		{"newer than the cluster state", func(i *Image) { i.Generation++ }, "", SetAside},
		{"of another disk", func(i *Image) { i.ID = "other" }, ImageForeign, SetAside},
		{"without a mark", func(i *Image) { i.ID = "" }, ImageForeign, KeepUnmarked},
		{"changed", func(i *Image) { i.Changed = true }, ImageChanged, SetAside},
		{"incomplete", func(i *Image) { i.Incomplete = true }, ImageIncomplete, Resynchronise},
	} {
		image, kind := current, DiskFaultKind("")
		c.change(&image)
		if f := g.Disks.MayStart(diskPath, image); f != nil {
			kind = f.Kind
		}
		if got := g.MayOverwrite("b", diskPath, image); kind != c.fault || got != c.treatment {
			t.Errorf("%s: MayStart() = %q, MayOverwrite() = %q; want %q, %q", c.name, kind, got, c.fault, c.treatment)
		}
		if got := g.MayOverwrite("a", diskPath, image); got != KeepCurrent {
			t.Errorf("%s: MayOverwrite(the guest's host) = %q; want %q", c.name, got, KeepCurrent)
		}
	}
}

func TestRefusedImageLeavesTheGuestToItsReplica(t *testing.T) {
	old := &DiskFault{Path: diskPath, Kind: ImageOld}
	l := replicated(t).synced().gone("a").place("scada", "a").stops(old)
	if r := l.assigns("a"); !strings.Contains(r.Text, "is outdated") ||
		!strings.Contains(r.Text, "restore scada disks:a") {
		t.Errorf("Assign to the host with the old image = %+v; want a refusal with the reason and the remedy", r)
	}
	if r := l.assigns("b"); !r.OK() {
		t.Fatalf("Assign to the replica's host = %+v; want success", r)
	}
	if r := l.state.Guests["scada"].Replica; r.Consistent {
		t.Errorf("Replica = %+v; want the old image not to count as consistent", r)
	}
}

func TestRefusedReplicaLeavesTheGuestToItsHost(t *testing.T) {
	l := replicated(t).synced().gone("a").place("scada", "b").stops(&DiskFault{Path: diskPath, Kind: ImageMissing})
	if g := l.state.Guests["scada"]; g.DiskHost != "a" || g.Replica.Consistent || l.assigns("b").OK() {
		t.Errorf("DiskHost = %s, Replica = %+v; want a, and no usable replica", g.DiskHost, g.Replica)
	}
	l.place("scada", "a")
}

func TestImageThatIsGivenUpIsSetAside(t *testing.T) {
	for name, c := range map[string]Command{
		"use-replica": {UseReplica: &UseReplica{Guest: "scada"}},
		"adopt":       {AdoptDisks: &AdoptDisks{Guest: "scada", Host: "b"}},
	} {
		l := replicated(t).synced()
		l.do(asHost("a"), l.replicaReport("b", false))
		newer := l.marked()
		if r := l.try(engineerEve, c); r.Code != MayStillRun {
			t.Errorf("%s while the guest may run = %+v; want it refused", name, r)
		}
		if r := l.gone("a").try(operator, c); r.Code != NotAllowed {
			t.Errorf("%s by an operator = %+v; want it refused", name, r)
		}
		l.do(engineerEve, c)
		current := l.place("scada", "b").marked()
		g := l.state.Guests["scada"]
		if got := g.MayOverwrite("a", diskPath, newer); got != SetAside {
			t.Errorf("%s: MayOverwrite(the former disk) = %q; want %q", name, got, SetAside)
		}
		if got := g.MayOverwrite("a", diskPath, current); got != Resynchronise {
			t.Errorf("%s: MayOverwrite(a later replica) = %q; want %q", name, got, Resynchronise)
		}
	}
}

func TestRecoveryDistrustsReplicasAndLostGenerations(t *testing.T) {
	l := replicated(t).synced()
	l.do(asHost("a"), Command{BeginSite: &BeginSite{ID: "first", Replaces: l.state.Site.ID}})
	known := l.marked()
	l.do(asHost("a"), Command{BeginSite: &BeginSite{ID: "second", Replaces: "first"}})
	g, later := l.state.Guests["scada"], known
	later.Generation += 3
	if g.Replica.InSync || g.MayOverwrite("b", diskPath, later) != SetAside || g.Disks.MayStart(diskPath, known) != nil {
		t.Errorf("after a recovery Replica = %+v, Disks = %+v; want a stale replica, and generation %d set aside",
			g.Replica, g.Disks, later.Generation)
	}
}

func TestGuestThatIsAddedAgainContinuesWithItsNewestImage(t *testing.T) {
	for _, fresh := range []bool{false, true} {
		l := replicated(t).synced().gone("a").place("scada", "b")
		newest, spec := l.marked(), l.state.Guests["scada"].GuestSpec
		l.do(operator, Command{SetPower: &SetPower{Guest: "scada", To: PowerOff}})
		l.stops(nil).configure(SetConfig{Remove: []string{"scada"}})
		l.configure(SetConfig{Define: []DefineGuest{
			{GuestSpec: spec, Definition: "scada", Disks: []string{diskPath}, DiskHost: "a", NewImages: fresh},
		}})
		g := l.state.Guests["scada"]
		if continues := g.DiskHost == "b" && g.Disks.MayStart(diskPath, newest) == nil; continues == fresh {
			t.Errorf("NewImages = %v: DiskHost = %s, Disks = %+v", fresh, g.DiskHost, g.Disks)
		}
	}
}

func TestHostWithTheOnlyCopyOfADiskIsGivenUpOnlyWithAConfirmation(t *testing.T) {
	for _, command := range []func(host string, discard bool) Command{
		func(h string, d bool) Command { return Command{RemoveHost: &RemoveHost{Host: h, DiscardDisks: d}} },
		func(h string, d bool) Command { return Command{ReplaceHost: &ReplaceHost{Host: h, DiscardDisks: d}} },
	} {
		l := site(t).withDisk("scada").place("scada", "a").stops(nil)
		if r := l.try(engineerEve, command("a", false)); r.Code != OnlyCopy || !strings.Contains(r.Text, "scada") {
			t.Errorf("without a confirmation = %+v; want a refusal that names guest scada", r)
		}
		if r := l.try(operator, command("a", true)); r.Code != NotAllowed {
			t.Errorf("confirmed by an operator = %+v; want it refused", r)
		}
		l.do(engineerEve, command("a", true))

		l = replicated(t).synced().stops(nil)
		l.do(engineerEve, command("a", false))
		if g := l.state.Guests["scada"]; g.DiskHost != "b" {
			t.Errorf("with a proved replica DiskHost = %s; want b", g.DiskHost)
		}

		l = replicated(t).synced().stops(nil)
		l.do(asHost("a"), Command{ReportDiskFault: &ReportDiskFault{Host: "a", Guest: "scada",
			Fault: &DiskFault{Path: diskPath, Kind: ImageMissing}}})
		if r := l.try(engineerEve, command("b", false)); r.Code != OnlyCopy {
			t.Errorf("the host of the replica of a lost image = %+v; want it refused", r)
		}
	}
}

func TestStartOnAReplicaStandsOnceTheGuestMayHaveRun(t *testing.T) {
	l := replicated(t).synced().gone("a").place("scada", "b").stops(nil)
	if r := l.assigns("a"); r.Code != DiskElsewhere {
		t.Errorf("Assign to the former host = %+v; want it refused", r)
	}
}

func TestDestinationOfALostMoveIsSetAsideIfItMayHaveWrittenAlone(t *testing.T) {
	for _, pinned := range []bool{false, true} {
		l, want := replicated(t), SetAside
		if l.do(asHost("a"), l.replicaReport("b", true)); !pinned {
			l, want = l.synced(), Resynchronise
		}
		image := l.marked()
		l.move("scada", "b").ready("scada").doubt("scada").gone("b")
		if g := l.state.Guests["scada"]; g.MayOverwrite("b", diskPath, image) != want || g.Replica.InSync {
			t.Errorf("pinned %v: MayOverwrite() = %q, Replica = %+v; want %q and a stale replica",
				pinned, g.MayOverwrite("b", diskPath, image), g.Replica, want)
		}
	}
}

// The destination of a move has run the guest and rebooted. The source's report that the guest has moved is delayed.
func TestDestinationThatMayHaveRunAcceptsNoReplica(t *testing.T) {
	for _, tt := range []struct {
		name     string
		mayRun   map[string]uint64
		neverRan bool
		boot     uint64
		want     bool
	}{
		{"waits for the guest", map[string]uint64{"a": 1, "b": 2}, false, 4, false},
		{"was created by an earlier daemon", map[string]uint64{"a": 1, "b": 2}, false, 5, true},
		{"is listed before the daemon's first lease", map[string]uint64{"a": 1, "b": 2}, false, 0, true},
		{"has ended", map[string]uint64{"a": 1}, false, 4, true},
		{"never ran", map[string]uint64{"a": 1}, true, 4, false},
	} {
		s := State{
			Guests: map[string]Guest{"g": {MayRun: tt.mayRun}},
			Moves:  map[string]Move{"g": {From: "a", To: "b", Index: 5, Phase: Ready, NeverRan: tt.neverRan}},
		}
		if got := s.MayHaveArrived("g", "b", tt.boot); got != tt.want {
			t.Errorf("the destination instance %s: MayHaveArrived() = %v; want %v", tt.name, got, tt.want)
		}
	}
}
