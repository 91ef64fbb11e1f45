package plan

import (
	"fmt"
	"slices"
	"time"
)

// Times that a move needs in addition to its transfer. They are rough, because they depend on the hardware.
const (
	// takeOverTime covers the leader's decision, the Raft commits and the checks before a move takes a standby over.
	takeOverTime = 200 * time.Millisecond
	// startTime covers the start of the destination's hypervisor and of the migrators.
	startTime = time.Second
)

// StandbyProgress is what the source of a standby has reported.
type StandbyProgress struct {
	Warm          bool
	CopiedPercent int
	// Move is the time from the start of a move until the guest runs elsewhere. It is valid only if Warm is true.
	Move time.Duration
}

// Evacuation predicts how long it takes to move all guests off a host.
type Evacuation struct {
	Time time.Duration
	// Copied lists the guests without a warm standby.
	Copied []string
	// Unknown is the reason why the time cannot be predicted, or "".
	Unknown string
}

// IfEvacuated predicts the duration of a drain or an evacuation of the host that begins now. standbys has an entry for
// each guest whose standby has a current report. bytesPerS is the rate that all moves share.
func IfEvacuated(f Facts, host string, standbys map[string]StandbyProgress, bytesPerS float64) Evacuation {
	if i := slices.IndexFunc(f.Moves, func(m Move) bool { return m.From == host || m.To == host }); i >= 0 {
		return Evacuation{Unknown: "guest " + f.Moves[i].Guest + " is being moved"}
	}
	d := IfDrained(f, host, func(_, _ string) string { return "" })
	if len(d.Stay) > 0 {
		return Evacuation{Unknown: fmt.Sprintf("guest %s would stay: %s", d.Stay[0].Guest, d.Stay[0].Reason)}
	}
	var e Evacuation
	var warm []time.Duration
	var transfers time.Duration
	groups := map[string]time.Duration{} // partners never move at the same time
	for _, m := range d.Moves {
		g := &f.Guests[slices.IndexFunc(f.Guests, func(g Guest) bool { return g.Name == m.Guest })]
		var standby StandbyProgress
		if g.StandbyHost == m.To {
			standby = standbys[g.Name]
		}
		alone := takeOverTime + standby.Move
		switch {
		case standby.Warm:
			warm = append(warm, alone)
		case m.To == "":
			return Evacuation{Unknown: "guest " + g.Name + " has no destination at the moment"}
		case g.DiskHost != "" && !g.mirrorsTo(m.To):
			return Evacuation{Unknown: fmt.Sprintf("the disks of guest %s would have to be copied to %s", g.Name, m.To)}
		default:
			left := float64(g.expectedCost().MiB) * (1 << 20) * float64(100-standby.CopiedPercent) / 100
			transfer := time.Duration(left / bytesPerS * float64(time.Second))
			e.Copied, transfers, alone = append(e.Copied, g.Name), transfers+transfer, startTime+transfer
		}
		if g.Group != "" {
			groups[g.Group] += alone
			e.Time = max(e.Time, groups[g.Group])
		}
	}
	// The copies share the link, so only their starts overlap. The moves from standbys use the remaining places.
	rounds := (len(e.Copied) + maxCopying - 1) / maxCopying
	places := make([]time.Duration, maxLeaving-min(len(e.Copied), maxCopying))
	for _, move := range warm {
		places[slices.Index(places, slices.Min(places))] += move
	}
	e.Time = max(e.Time, transfers+time.Duration(rounds)*startTime, slices.Max(places))
	return e
}
