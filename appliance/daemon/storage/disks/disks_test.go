package disks

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/storage/diskmark"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

func TestProbeContradictsTheWrongKind(t *testing.T) {
	file, probed := api.DiskSighting{Exists: true}, api.DiskSighting{Exists: true, Probe: true}
	volume := func(id string) api.DiskSighting {
		return api.DiskSighting{Exists: true, Device: &api.BlockDevice{SizeBytes: 1 << 30, LVM: id}}
	}
	for _, c := range []struct {
		name, kind  string
		here, there api.DiskSighting
		want        string
	}{
		{"separate files", config.DiskLocal, probed, file, ""},
		{"one file", config.DiskLocal, probed, probed, "defined as local"},
		{"one folder without the file", config.DiskLocal, api.DiskSighting{Probe: true}, api.DiskSighting{Probe: true},
			"defined as local"},
		{"one volume", config.DiskLocal, volume("a1"), volume("a1"), "defined as local"},
		{"devices without IDs", config.DiskLocal, volume(""), volume(""), ""},
		{"one file", config.DiskShared, probed, probed, ""},
		{"separate files", config.DiskShared, probed, file, "each have their own file"},
		{"not mounted there", config.DiskShared, probed, api.DiskSighting{}, ""},
		{"one volume", config.DiskShared, volume("a1"), volume("a1"), ""},
		{"two volumes", config.DiskShared, volume("a1"), volume("b2"), "/d is one disk on a, but a different disk (two"},
	} {
		got := contradiction(config.Disk{Path: "/d", Kind: c.kind}, "a", "b", c.here, c.there)
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s, %s: contradiction() = %q; want %q", c.kind, c.name, got, c.want)
		}
	}
}

// replicatedGuest has generation 7 on host a, and a replica of generation 5 on host b.
func replicatedGuest() replicated.Guest {
	g := replicated.Guest{
		DiskHost: "a",
		Disks:    replicated.Disks{List: []replicated.Disk{{Path: "/d", ID: "1"}}, Generation: 7, Issued: 7},
		Replica:  replicated.Replica{Host: "b", InSync: true, Consistent: true, Generation: 5},
	}
	g.Name = "g"
	return g
}

func TestImagesAreCheckedByTheirRole(t *testing.T) {
	for _, c := range []struct {
		host       string
		found      diskmark.State
		generation uint64
		fault      replicated.DiskFaultKind
		state      api.DiskState
	}{
		{"a", diskmark.Intact, 7, "", api.DiskCurrent},
		{"a", diskmark.Intact, 6, replicated.ImageOld, api.DiskOutdated},
		{"a", diskmark.Changed, 7, replicated.ImageChanged, api.DiskChanged},
		{"b", diskmark.Intact, 5, "", api.DiskInSync},
		{"b", diskmark.Intact, 4, replicated.ImageOld, api.DiskOutdated},
		{"b", diskmark.Incomplete, 7, replicated.ImageIncomplete, api.DiskIncomplete},
		{"b", diskmark.Missing, 0, replicated.ImageMissing, api.DiskMissing},
		{"b", diskmark.Unreadable, 0, replicated.ImageUnreadable, api.DiskUnknown},
		{"c", diskmark.Intact, 8, "", api.DiskDiverged},
		{"c", diskmark.Unmarked, 0, "", api.DiskUnmarked},
	} {
		w, f := diskmark.Want{Site: "s", Host: c.host, Guest: replicatedGuest()}, diskmark.Finding{Path: "/d", State: c.found}
		if c.generation > 0 {
			f.Mark.Identity = diskmark.Identity{Site: "s", Guest: "g", Disk: "1", Generation: c.generation}
			f.Mark.Complete = c.found != diskmark.Incomplete
		}
		var kind replicated.DiskFaultKind
		if fault, _ := faultOf(w, []diskmark.Finding{f}); fault != nil {
			kind = fault.Kind
		}
		if state, _ := stateOf(f, w); kind != c.fault || state != c.state {
			t.Errorf("%s image of generation %d on %s: fault %q, state %s; want %q, %s", c.found, c.generation, c.host,
				kind, state, c.fault, c.state)
		}
	}
}

func TestGenerationIsConfirmedOnlyAfterTheStart(t *testing.T) {
	w := diskmark.Want{Host: "a", Guest: replicatedGuest()}
	w.Guest.Owner, w.Guest.Instance, w.Guest.Disks.Issued = "a", 3, 8
	for c, want := range map[agent.Observed]bool{
		{Guest: "g", Epoch: 3, Status: agent.Running}:  true,
		{Guest: "g", Epoch: 3, Status: agent.Incoming}: false,
		{Guest: "g", Epoch: 2, Status: agent.Running}:  false,
		{Guest: "h", Epoch: 3, Status: agent.Running}:  false,
	} {
		if got := awaitsMarks(w, make([]diskmark.Image, 1), []agent.Observed{c}); got != want {
			t.Errorf("awaitsMarks(%+v) = %v; want %v", c, got, want)
		}
	}
}
