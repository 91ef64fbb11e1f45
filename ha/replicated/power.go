package replicated

import (
	"fmt"
	"time"
)

// SetPower starts a guest, stops it, or starts it anew on its host.
type SetPower struct {
	Guest string `json:"guest"`
	To    Power  `json:"to"`
	// GraceMs is how long the guest may take to shut itself down before it is killed; 0
	// kills it at once.
	GraceMs int `json:"grace_ms,omitempty"`
}

// Power is what a guest is ordered to do.
type Power string

// Orders of SetPower. They stand until the next one.
const (
	PowerOn      Power = "on"
	PowerOff     Power = "off"
	PowerRestart Power = "restart"
)

// MaxGrace bounds SetPower.GraceMs: a guest that hangs must end some day.
const MaxGrace = time.Hour

func (s *State) setPower(c SetPower, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if c.GraceMs < 0 || c.GraceMs > int(MaxGrace.Milliseconds()) {
		return refuse(Malformed, "guest %s gets %d ms to shut down: want 0 to %d", c.Guest, c.GraceMs, MaxGrace.Milliseconds())
	}
	if m, moving := s.Moves[c.Guest]; moving && c.To != PowerOn {
		return refuse(Moving, "guest %s is being moved to %s (move %s): order it when the move has ended", c.Guest, m.To, m.ID)
	}
	var kind EventKind
	what := ""
	switch c.To {
	case PowerOn:
		if g.Paused() {
			return isPaused(g)
		}
		if g.WantRunning {
			return nil
		}
		g.WantRunning, g.StartFailedOn, kind, what = true, nil, EventStartRequested, "run"
	case PowerOff:
		if !g.WantRunning && g.GraceMs == c.GraceMs {
			return nil
		}
		g.WantRunning, kind, what = false, EventStopRequested, "stop"
	case PowerRestart:
		if _, runs := g.MayRun[g.Owner]; !g.WantRunning || !runs {
			return refuse(NotRunning, "guest %s does not run: `bumpless start %s` starts it", c.Guest, c.Guest)
		}
		if refusal := s.CanRestart(g); refusal != nil {
			return refuse(refusal.Code, "guest %s runs on, since it could not be started again on its host: %s", c.Guest, refusal.Text)
		}
		g.StopUpTo, kind, what = g.Instance, EventRestartRequested, "restart"
	default:
		return refuse(Malformed, "guest %s is ordered to %q: want on, off or restart", c.Guest, c.To)
	}
	g.GraceMs, g.Pause.On = c.GraceMs, false
	s.Guests[c.Guest] = g
	s.Generation++
	s.note(by, Event{Kind: kind, Guest: c.Guest, Text: fmt.Sprintf("guest %s ordered to %s", c.Guest, what)})
	return nil
}

// CanRestart: another copy of the guest can be started on its host.
func (s *State) CanRestart(g Guest) *Refusal {
	if refusal := g.diskAllows(g.Owner); refusal != nil {
		return refusal
	}
	return s.canTake(g.Owner, g, true)
}

// Ended: the copy on the guest's host is ordered to end.
func (g Guest) Ended() string {
	switch {
	case !g.WantRunning:
		return "the guest is ordered to stop"
	case g.Restarts():
		return "the guest is ordered to restart"
	}
	return ""
}

// Restarts: the copy on the guest's host is ordered to end, and another one to start.
func (g Guest) Restarts() bool { return g.StopUpTo > 0 && g.Instance <= g.StopUpTo }
