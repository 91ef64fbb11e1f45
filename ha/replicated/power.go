package replicated

import (
	"fmt"
	"time"
)

// SetPower starts a guest, stops it, or restarts it on its current host.
type SetPower struct {
	Guest string `json:"guest"`
	To    Power  `json:"to"`
	// GraceMs is how long the guest may take to shut itself down before it is killed; 0
	// kills it at once.
	GraceMs int `json:"grace_ms,omitempty"`
	// RestoreHost is the server whose restore requests PowerOff, or the PowerOn that follows it.
	RestoreHost string `json:"restore_host,omitempty"`
}

// Power is the requested power state of a guest.
type Power string

// Values of SetPower.To. A request stays in effect until the next SetPower command.
const (
	PowerOn      Power = "on"
	PowerOff     Power = "off"
	PowerRestart Power = "restart"
)

// MaxGrace is the upper limit of SetPower.GraceMs, so that a hung guest is eventually killed.
const MaxGrace = time.Hour

func (s *State) setPower(c SetPower, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if c.GraceMs < 0 || c.GraceMs > int(MaxGrace.Milliseconds()) {
		return refuse(Malformed, "the shutdown timeout for guest %s is %d ms: want 0 to %d",
			c.Guest, c.GraceMs, MaxGrace.Milliseconds())
	}
	if m, moving := s.Moves[c.Guest]; moving && c.To != PowerOn {
		return refuse(Moving, "guest %s is being moved to %s (move %s): try again when the move has ended",
			c.Guest, m.To, m.ID)
	}
	if c.RestoreHost != "" && (c.To == PowerRestart || !s.IsMember(c.RestoreHost)) {
		return refuse(Malformed, "only a stop or a start of guest %s can be for a restore, by a host of the site",
			c.Guest)
	}
	var kind EventKind
	what := ""
	switch c.To {
	case PowerOn:
		if g.WantRunning {
			return nil
		}
		if g.RestoreHost != "" && c.RestoreHost == "" && len(g.MayRun) == 0 {
			return refuse(Busy, "cannot start guest %s, because its restore on host %s has not finished: "+
				"wait for it or repeat it; to start the guest on data that may be partly restored, "+
				"run `bumpless guest stop %[1]s` first", c.Guest, g.RestoreHost)
		}
		g.WantRunning, g.StartFailedOn, kind, what = true, nil, EventStartRequested, "start"
		g.Disks.Faults = nil
		if c.RestoreHost != "" && len(g.MayRun) > 0 {
			// The instance has been asked to shut down. The gate must not rely on it, and its end is no crash.
			g.StopUpTo, c.GraceMs, kind, what = g.Instance, g.GraceMs, EventRestartRequested, "restart"
		}
		c.RestoreHost = ""
	case PowerOff:
		if !g.WantRunning && g.GraceMs == c.GraceMs && g.RestoreHost == c.RestoreHost {
			return nil
		}
		g.WantRunning, kind, what = false, EventStopRequested, "stop"
	case PowerRestart:
		if _, runs := g.MayRun[g.Owner]; !g.WantRunning || !runs {
			return refuse(NotRunning, "guest %s does not run: `bumpless guest start %s` starts it", c.Guest, c.Guest)
		}
		if refusal := s.CanRestart(g); refusal != nil {
			return refuse(refusal.Code, "guest %s keeps running, because it could not be started again on its host: %s",
				c.Guest, refusal.Text)
		}
		g.StopUpTo, kind, what = g.Instance, EventRestartRequested, "restart"
	default:
		return refuse(Malformed, "invalid power state for guest %s: got %q, want on, off or restart", c.Guest, c.To)
	}
	g.GraceMs, g.RestoreHost = c.GraceMs, c.RestoreHost
	s.Guests[c.Guest] = g
	s.Generation++
	s.note(by, Event{Kind: kind, Guest: c.Guest, Text: fmt.Sprintf("%s of guest %s requested", what, c.Guest)})
	return nil
}

// CanRestart returns a refusal if a new instance of g could not start on its current host.
func (s *State) CanRestart(g Guest) *Refusal {
	if refusal := g.diskAllows(g.Owner); refusal != nil {
		return refusal
	}
	return s.canRestartOn(g.Owner, g)
}

// Ended returns the reason why the guest's current instance must stop, or "" if no stop or restart was requested.
func (g Guest) Ended() string {
	switch {
	case !g.WantRunning:
		return "a user requested that the guest stop"
	case g.Restarts():
		return "a user requested that the guest restart"
	}
	return ""
}

// Restarts reports whether a requested restart of the guest's current instance is pending.
func (g Guest) Restarts() bool { return g.StopUpTo > 0 && g.Instance <= g.StopUpTo }

// hasInstance reports whether the guest has a current instance with no pending stop or restart request.
func (g Guest) hasInstance() bool {
	tag, there := g.MayRun[g.Owner]
	return there && tag == g.Instance && g.Ended() == ""
}
