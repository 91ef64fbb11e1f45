package output

import (
	"cmp"
	"fmt"
	"time"

	"bumpless/appliance/api"
)

// Result of an order that was followed to its end.
type Result struct {
	// Outcome: of a move, its own; of a drain, "maintenance" when the host is
	// empty, otherwise why it is not.
	Outcome string  `json:"outcome"`
	Reason  string  `json:"reason,omitempty"`
	Moves   []Moved `json:"moves"`
}

// Follower shows the progress of an order, and keeps its result.
type Follower struct {
	screen  *Screen
	json    bool
	command string
	budgets map[string]int // of guests, in ms
	began   time.Time
	phase   map[string]string // of moves
	result  Result
}

// NewFollower shows on the screen what happens of a command; budgets are the guests' downtime
// budgets in ms, by their names.
func NewFollower(s *Screen, json bool, command string, budgets map[string]int) *Follower {
	return &Follower{screen: s, json: json, command: command, budgets: budgets, began: s.Now(), phase: map[string]string{}, result: Result{Moves: []Moved{}}}
}

// Tell shows a line of the order's progress.
func (f *Follower) Tell(p api.Progress) error {
	if p.Move != "" && p.Outcome != "" {
		f.result.Moves = append(f.result.Moves, newMoved(p, f.budgets[p.Guest]))
	}
	if p.Final {
		f.result.Outcome, f.result.Reason = cmp.Or(p.Outcome, p.Phase), p.Reason
	}
	if f.json {
		return f.screen.Emit(f.command, "progress", p)
	}
	f.show(p)
	return nil
}

func (f *Follower) show(p api.Progress) {
	at := fmt.Sprintf("%7.1f s  ", f.screen.Now().Sub(f.began).Seconds())
	switch {
	case p.Move == "":
		f.screen.Printf("%s%s\n", at, cmp.Or(p.Reason, p.Phase))
	case p.Outcome != "":
		f.screen.Printf("%s%s\n", at, sentence(f.result.Moves[len(f.result.Moves)-1]))
	case p.Pass != nil:
		f.screen.Live(p.Move+p.Phase, at+passLine(p, f.budgets[p.Guest]))
	case f.phase[p.Move] != p.Phase:
		f.screen.Printf("%s%s: %s\n", at, p.Guest, f.words(p))
		f.phase[p.Move] = p.Phase
	}
}

// words for a phase. The log and the gateway both have a "ready": the log's
// comes before the gateways connect.
func (f *Follower) words(p api.Progress) string {
	if before := f.phase[p.Move]; p.Phase == "ready" && (before == "" || before == "preparing") {
		return "destination has made room"
	}
	return cmp.Or(phases[p.Phase], p.Phase)
}

// End shows the result, and returns its outcome.
func (f *Follower) End() (outcome string, err error) {
	if f.json {
		err = f.screen.Emit(f.command, "result", f.result)
	} else if f.command == "drain" && len(f.result.Moves) > 0 {
		f.screen.Print("\n")
		printMoves(f.screen, f.result.Moves)
	}
	return f.result.Outcome, err
}
