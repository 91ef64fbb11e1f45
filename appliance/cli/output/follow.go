package output

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
)

// Result is the final outcome of a move or a drain.
type Result struct {
	// Outcome is the result of a move or a drain. For a drain, it is "maintenance" if all guests have left the host,
	// and otherwise the reason why some remain.
	Outcome string  `json:"outcome"`
	Reason  string  `json:"reason,omitempty"`
	Moves   []Moved `json:"moves"`
	// Evacuation is set after `drain --prepare`, whose Outcome is "prepared" if all standbys are warm.
	Evacuation *api.Evacuation `json:"evacuation,omitempty"`
}

// Follower prints the progress of a move or a drain, and collects its result.
type Follower struct {
	screen  *Screen
	json    bool
	command string
	budgets map[string]int // downtime budget of each guest, in ms
	began   time.Time
	phase   map[string]string // last printed phase of each move
	copying map[string]string // short progress of each guest that is being copied
	result  Result
}

// NewFollower returns a Follower that prints to s. budgets maps guest names to their downtime budgets in milliseconds.
func NewFollower(s *Screen, json bool, command string, budgets map[string]int) *Follower {
	return &Follower{
		screen:  s,
		json:    json,
		command: command,
		budgets: budgets,
		began:   s.Now(),
		phase:   map[string]string{},
		copying: map[string]string{},
		result:  Result{Moves: []Moved{}},
	}
}

// Update prints one progress line and adds it to the result.
func (f *Follower) Update(p api.Progress) error {
	if p.Move != "" && p.Outcome != "" {
		f.result.Moves = append(f.result.Moves, newMoved(p, f.budgets[p.Guest]))
	}
	if p.Final {
		f.result.Outcome, f.result.Reason, f.result.Evacuation = cmp.Or(p.Outcome, p.Phase), p.Reason, p.Evacuation
	}
	if f.json {
		return f.screen.Emit(f.command, "progress", p)
	}
	f.show(p)
	return nil
}

func (f *Follower) show(p api.Progress) {
	at := fmt.Sprintf("%7.1f s  ", f.screen.Now().Sub(f.began).Seconds())
	delete(f.copying, p.Guest)
	switch {
	case p.Standby != nil && p.Standby.State == api.StandbyCopying:
		f.live(p, at, fmt.Sprintf("%s: standby: %v", p.Guest, p.Standby), p.Standby.Summary())
	case p.Standby != nil:
		f.screen.Printf("%s%s: standby: %v\n", at, p.Guest, p.Standby)
	case p.Move == "":
		f.screen.Printf("%s%s\n", at, cmp.Or(p.Reason, p.Phase))
	case p.Outcome != "":
		f.screen.Printf("%s%s\n", at, moveSummary(f.result.Moves[len(f.result.Moves)-1]))
	case p.Percent != nil:
		what := strings.Replace(p.Phase, api.PhaseDisks, "local disks", 1)
		f.live(p, at, fmt.Sprintf("%s: %d %% of the %s are on %s, the guest runs", p.Guest, *p.Percent, what, p.To),
			fmt.Sprintf("%d %% of the %s", *p.Percent, what))
	case p.Pass != nil:
		f.live(p, at, passLine(p, f.budgets[p.Guest]),
			fmt.Sprintf("pass %d, %s sent", p.Pass.Number, api.Size(p.Pass.LinkBytes)))
	case f.phase[p.Move] != p.Phase:
		f.screen.Printf("%s%s: %s\n", at, p.Guest, f.phaseText(p))
		f.phase[p.Move] = p.Phase
	}
}

// live shows the progress of a copy. While several guests are being copied, one line has the short text of each guest,
// because alternating lines could be neither read nor limited in rate.
func (f *Follower) live(p api.Progress, at, long, short string) {
	f.copying[p.Guest] = p.Guest + ": " + short
	if len(f.copying) == 1 {
		f.screen.Live(p.Guest+"/"+p.Move+p.Phase, at+long)
		return
	}
	f.screen.Live("several", at+strings.Join(slices.Sorted(maps.Values(f.copying)), "; "))
}

// phaseText describes the phase of the move in p. The cluster state and the migration process each have a phase named
// "ready". The phase in the cluster state is the earlier one, before the two migration processes connect.
func (f *Follower) phaseText(p api.Progress) string {
	if before := f.phase[p.Move]; p.Phase == "ready" && (before == "" || before == "preparing") {
		return "destination is prepared"
	}
	return cmp.Or(phases[p.Phase], p.Phase)
}

// End prints the result and returns its outcome.
func (f *Follower) End() (outcome string, err error) {
	if f.json {
		err = f.screen.Emit(f.command, "result", f.result)
	} else if f.command == "drain" && len(f.result.Moves) > 0 {
		f.screen.Print("\n")
		printMoves(f.screen, f.result.Moves)
	}
	return f.result.Outcome, err
}
