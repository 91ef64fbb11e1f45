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
	// Evacuation is set after `host drain --prepare`, whose Outcome is "prepared" if all standbys are warm.
	Evacuation *api.Evacuation `json:"evacuation,omitempty"`
}

// Follower prints the lines of operations.
type Follower struct {
	screen  *Screen
	json    bool
	began   time.Time
	phase   map[string]string // last printed phase of each move
	copying map[string]string // short progress of each guest that is being copied
	// transfers has the time of the first report of each unfinished transfer, by its text and host.
	transfers map[string]time.Time

	operation api.Operation // as last reported
	final     api.Progress
	result    Result
	err       error // the first error of printing
}

// NewFollower returns a Follower that prints to s.
func NewFollower(s *Screen, json bool) *Follower {
	return &Follower{
		screen:    s,
		json:      json,
		began:     s.Now(),
		phase:     map[string]string{},
		copying:   map[string]string{},
		transfers: map[string]time.Time{},
		result:    Result{Moves: []Moved{}},
	}
}

// Update prints one line and adds it to the result.
func (f *Follower) Update(p api.Progress) {
	if o := p.Operation; o != nil {
		if f.screen.Command == "operation" && f.operation.ID == "" && !f.json { // any other command has named it itself
			f.screen.Printf("operation %s: %s, begun by %s\n", o.ID, o.Title(), o.By)
		}
		f.operation = *o
	}
	if p.Move != "" && p.Outcome != "" {
		f.result.Moves = append(f.result.Moves, newMoved(p))
	}
	if p.Final {
		f.final, f.result.Evacuation = p, p.Evacuation
		f.result.Outcome, f.result.Reason = cmp.Or(p.Outcome, p.Phase), cmp.Or(p.Reason, p.Text)
	}
	if f.json {
		f.err = cmp.Or(f.err, f.screen.Emit("progress", p))
	} else {
		f.show(p)
	}
}

func (f *Follower) show(p api.Progress) {
	at := fmt.Sprintf("%7.1f s  ", f.screen.Now().Sub(f.began).Seconds())
	delete(f.copying, p.Guest)
	switch {
	case p.Phase == api.PhaseWait:
		f.screen.Live(p.Phase, at, "waiting: "+p.Text)
	case p.Total > 0:
		f.showTransfer(p, at)
	case p.Text != "":
		f.screen.Printf("%s%s\n", at, p.Describe())
	case p.Standby != nil && p.Standby.State == api.StandbyCopying:
		f.live(p, at, fmt.Sprintf("%s: standby: %v", p.Guest, p.Standby), p.Standby.Summary())
	case p.Standby != nil:
		f.screen.Printf("%s%s: standby: %v\n", at, p.Guest, p.Standby)
	case p.Move == "":
		// A command that creates disks goes on to add their guest, so it is not done yet.
		isStep := f.operation.Kind == api.CreateDisks.Operation && f.screen.Command != "operation"
		if p.Final && f.operation.State == api.OperationSucceeded && !isStep {
			f.screen.Printf("%s%s: done\n", at, f.operation.Title())
		}
	case p.Outcome != "":
		f.screen.Printf("%s%s\n", at, moveSummary(f.result.Moves[len(f.result.Moves)-1]))
	case p.Percent != nil:
		what := strings.Replace(p.Phase, api.PhaseDisks, "local disks", 1)
		f.live(p, at, fmt.Sprintf("%s: %d %% of the %s are on %s, the guest runs", p.Guest, *p.Percent, what, p.To),
			fmt.Sprintf("%d %% of the %s", *p.Percent, what))
	case p.Pass != nil:
		f.live(p, at, passLine(p),
			fmt.Sprintf("pass %d, %s sent", p.Pass.Number, api.Size(p.Pass.LinkBytes)))
	case f.phase[p.Move] != p.Phase:
		f.screen.Printf("%s%s: %s\n", at, p.Guest, f.phaseText(p))
		f.phase[p.Move] = p.Phase
	}
}

// showTransfer shows how many bytes of a transfer are done. During its first plainInterval, it shows only the end.
func (f *Follower) showTransfer(p api.Progress, at string) {
	key, now := p.Text+"@"+p.Host, f.screen.Now()
	switch began, known := f.transfers[key]; {
	case p.Bytes == p.Total:
		delete(f.transfers, key)
		f.screen.Live(key+"/end", at, p.Describe()) // with its own key, the limit of the rate does not drop the line
	case !known:
		f.transfers[key] = now
	case now.Sub(began) >= plainInterval:
		f.screen.Live(key, at, p.Describe())
	}
}

// live shows the progress of a copy. While several guests are being copied, one line has the short text of each guest,
// because alternating lines could be neither read nor limited in rate.
func (f *Follower) live(p api.Progress, at, long, short string) {
	f.copying[p.Guest] = p.Guest + ": " + short
	if len(f.copying) == 1 {
		f.screen.Live(p.Guest+"/"+p.Move+p.Phase, at, long)
		return
	}
	f.screen.Live("several", at, strings.Join(slices.Sorted(maps.Values(f.copying)), "; "))
}

// phaseText describes the phase of the move in p. The cluster state and the migrator each have a phase named
// "ready". The phase in the cluster state is the earlier one, before the two migrators connect.
func (f *Follower) phaseText(p api.Progress) string {
	if before := f.phase[p.Move]; p.Phase == "ready" && (before == "" || before == "preparing") {
		return "destination is prepared"
	}
	return cmp.Or(phases[p.Phase], p.Phase)
}

// End prints the Result of a move or a drain, and returns the first error of printing.
func (f *Follower) End() error {
	f.screen.EndLive()
	switch kinds := []string{api.OperationMove, api.OperationDrain, api.OperationPrepare}; {
	case !f.final.Final || !slices.Contains(kinds, f.operation.Kind):
	case f.json:
		return cmp.Or(f.err, f.screen.Emit("result", f.result))
	case f.operation.Kind == api.OperationDrain && len(f.result.Moves) > 0:
		f.screen.Print("\n")
		printMoves(f.screen, f.result.Moves)
	}
	return f.err
}

// ShowedFailure reports whether the last operation has not succeeded, and its final line has stated why.
func (f *Follower) ShowedFailure() bool {
	return f.final.Operation != nil && f.operation.Err() != nil &&
		(f.final.Move != "" || f.final.Text == f.operation.Result)
}

// Record returns the ID of the signed record that the last operation has written, or "".
func (f *Follower) Record() string { return f.final.Record }
