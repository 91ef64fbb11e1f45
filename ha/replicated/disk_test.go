package replicated

import (
	"testing"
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
	finish := func(l *log, o Outcome) *log {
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
		{"moved", finish(site(t).withDisk("scada").place("scada", "a").move("scada", "b").ready("scada"), Moved), "b"},
		{"rolled back",
			finish(site(t).withDisk("scada").place("scada", "a").move("scada", "b").ready("scada"), RolledBack), "a"},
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
