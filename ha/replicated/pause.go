package replicated

import (
	"fmt"
	"slices"
)

// SetPause halts or resumes the vCPUs of a guest. It applies to one instance only, so the guest runs again after a
// crash or a failover.
type SetPause struct {
	Guest string `json:"guest"`
	// Instance is Guest.Instance at the time of the request.
	Instance uint64 `json:"instance"`
	On       bool   `json:"on"`
}

// Pause records the last SetPause command for a guest.
type Pause struct {
	Instance uint64    `json:"instance"`
	On       bool      `json:"on,omitempty"`
	By       Requester `json:"by"`
}

// Paused reports whether a user has paused the guest's current instance.
func (g Guest) Paused() bool { return g.Pause.On && g.Pause.Instance == g.Instance && g.hasInstance() }

// Unpaused reports whether the guest's current instance was paused earlier and should now run again.
func (g Guest) Unpaused() bool {
	return g.Pause.Instance != 0 && g.Pause.Instance == g.Instance && !g.Paused()
}

// hasInstance reports whether the guest has a current instance with no pending stop or restart request.
func (g Guest) hasInstance() bool {
	tag, there := g.MayRun[g.Owner]
	return there && tag == g.Instance && g.Ended() == ""
}

func (s *State) setPause(c SetPause, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	switch {
	case !ok:
		return UnknownGuest(c.Guest)
	case !g.hasInstance():
		return refuse(NotRunning, "guest %s does not run, or is being shut down: see `bumpless explain %s`",
			g.Name, g.Name)
	case c.Instance != g.Instance:
		return refuse(Stale, "guest %s was moved or restarted in the meantime: repeat the request", g.Name)
	case c.On == g.Paused():
		return nil
	}
	kind, what := EventUnpauseRequested, "unpause"
	if c.On {
		if refusal := s.canPause(g, by); refusal != nil {
			return refusal
		}
		kind, what = EventPauseRequested, "pause"
	}
	g.Pause = Pause{Instance: g.Instance, On: c.On, By: by}
	s.Guests[c.Guest] = g
	s.Generation++
	s.note(by, Event{Kind: kind, Guest: c.Guest, Text: fmt.Sprintf("%s of guest %s requested", what, c.Guest)})
	return nil
}

// canPause returns a refusal unless a user requests the pause, outside moves and drills.
func (s *State) canPause(g Guest, by Requester) *Refusal {
	if by.Role == RoleHost {
		return refuse(NotAllowed, "host %s cannot pause guest %s: only a user can", by.Name, g.Name)
	}
	if m, moving := s.Moves[g.Name]; moving {
		return refuse(Moving, "guest %s is being moved to %s (move %s): try again when the move has ended",
			g.Name, m.To, m.ID)
	}
	if s.Drill.On() {
		return refuse(Busy, "cannot pause %s during drill %s: try again when the drill has ended", g.Name, s.Drill)
	}
	return nil
}

// admitPause refuses to pause a guest on an unreachable host. The guest could still trip although it is shown as
// paused. It would halt whenever its host returns, even if its partner has failed by then.
func (s State) admitPause(c SetPause, unreachable []string) *Refusal {
	if g := s.Guests[c.Guest]; c.On && !g.Paused() && slices.Contains(unreachable, g.Owner) {
		return refuse(MayStillRun, "guest %s was not paused, because its host %s is unreachable; the guest may still "+
			"run and trip: try again when the host is back", g.Name, g.Owner)
	}
	return nil
}

// isPaused returns the refusal for a request that cannot be applied to a paused guest.
func isPaused(g Guest) *Refusal {
	return refuse(NotRunning, "guest %s was paused by %s: run `bumpless unpause %s` to resume it",
		g.Name, g.Pause.By.Name, g.Name)
}
