package plan

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestIfEvacuated(t *testing.T) {
	const ms = time.Millisecond
	warm := StandbyProgress{Warm: true, CopiedPercent: 100, Move: 100 * ms}
	for _, tt := range []struct {
		name     string
		standbys []StandbyProgress // one for each guest; the zero value is no standby
		change   func(*Facts)
		want     time.Duration
		unknown  string
	}{
		{name: "no guest"},
		{name: "one copy", standbys: []StandbyProgress{{}}, want: 11000 * ms},
		{name: "copies share the link", standbys: []StandbyProgress{{}, {}, {}}, want: 32000 * ms},
		{name: "a measured move", standbys: []StandbyProgress{{}}, want: 3000 * ms,
			change: func(f *Facts) { f.Guests[0].Cost = MoveCost{MiB: 200, Moves: 1} }},
		{name: "only moves from standbys were measured", standbys: []StandbyProgress{{}}, want: 11000 * ms,
			change: func(f *Facts) { f.Guests[0].Cost = MoveCost{PauseMs: 50, Moves: 5} }},
		{name: "a standby that is being copied", standbys: []StandbyProgress{{CopiedPercent: 75}}, want: 3500 * ms},
		{name: "four standbys at once", standbys: []StandbyProgress{warm, warm, warm, warm}, want: 300 * ms},
		{name: "the fifth standby waits", standbys: []StandbyProgress{warm, warm, warm, warm, warm}, want: 600 * ms},
		{name: "a standby beside a copy", standbys: []StandbyProgress{warm, {}}, want: 11000 * ms},
		{name: "partners", standbys: []StandbyProgress{warm, warm}, want: 600 * ms,
			change: func(f *Facts) { f.Guests[0].Group, f.Guests[1].Group = "bay", "bay" }},
		{name: "the report of a standby that has ended", standbys: []StandbyProgress{warm}, want: 11000 * ms,
			change: func(f *Facts) { f.Guests[0].StandbyHost = "" }},
		{name: "no room", standbys: []StandbyProgress{{}}, unknown: "would stay",
			change: func(f *Facts) { f.Hosts[1].MemoryMiB = 10 }},
		{name: "no replica", standbys: []StandbyProgress{{}}, unknown: "disks",
			change: func(f *Facts) { f.Guests[0].DiskHost = "a" }},
		{name: "a move", standbys: []StandbyProgress{{}}, unknown: "being moved",
			change: func(f *Facts) { f.Moves = []Move{{Guest: "g0", From: "a", To: "b"}} }},
	} {
		f, standbys := Facts{Leader: "a"}, map[string]StandbyProgress{}
		for _, name := range []string{"a", "b"} {
			f.Hosts = append(f.Hosts, Host{Name: name, Server: true, Service: InService, Contact: true, MemoryMiB: 8000})
		}
		for i, standby := range tt.standbys {
			g := Guest{Name: fmt.Sprint("g", i), MemoryMiB: 1000, WantRunning: true, Owner: "a", On: []string{"a"},
				Settled: true}
			if standby != (StandbyProgress{}) {
				g.StandbyHost, standbys[g.Name] = "b", standby
			}
			f.Guests = append(f.Guests, g)
		}
		if tt.change != nil {
			tt.change(&f)
		}
		e := IfEvacuated(f, "a", standbys, 100<<20)
		if e.Time != tt.want || !strings.Contains(e.Unknown, tt.unknown) || (e.Unknown == "") != (tt.unknown == "") {
			t.Errorf("%s: IfEvacuated() = %+v; want %v, unknown %q", tt.name, e, tt.want, tt.unknown)
		}
	}
}
