package replicated

import "fmt"

// SetPause halts the vCPUs of a guest, or lets them run on. The order is for one copy: a guest that is
// started anew, after a crash or on another host, runs.
type SetPause struct {
	Guest string `json:"guest"`
	// Instance is Guest.Copy when the order was given.
	Instance uint64 `json:"instance"`
	On       bool   `json:"on"`
}

// Pause is the last SetPause of a guest.
type Pause struct {
	Instance uint64    `json:"instance"`
	On       bool      `json:"on,omitempty"`
	By       Requester `json:"by"`
}

// Paused tells whether the guest's copy is ordered to pause.
func (g Guest) Paused() bool { return g.Pause.On && g.Pause.Instance == g.Instance && g.hasCopy() }

// Unpaused tells whether the guest's copy was ordered to pause, and is to run again.
func (g Guest) Unpaused() bool {
	return g.Pause.Instance != 0 && g.Pause.Instance == g.Instance && !g.Paused()
}

// hasCopy tells whether a copy is meant to exist, and is not ordered to end.
func (g Guest) hasCopy() bool {
	tag, there := g.MayRun[g.Owner]
	return there && tag == g.Instance && g.Ended() == ""
}

func (s *State) setPause(c SetPause, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	switch {
	case !ok:
		return UnknownGuest(c.Guest)
	case !g.hasCopy():
		return refuse(NotRunning, "guest %s does not run, or is being shut down: see `bumpless explain %s`", g.Name, g.Name)
	case c.Instance != g.Instance:
		return refuse(Stale, "guest %s was moved or started anew meanwhile: repeat the order", g.Name)
	case c.On == g.Paused():
		return nil
	}
	kind, what := EventUnpauseRequested, "run on"
	if c.On {
		if refusal := s.canPause(g, by); refusal != nil {
			return refusal
		}
		kind, what = EventPauseRequested, "pause"
	}
	g.Pause = Pause{Instance: g.Instance, On: c.On, By: by}
	s.Guests[c.Guest] = g
	s.Generation++
	s.note(by, Event{Kind: kind, Guest: c.Guest, Text: fmt.Sprintf("guest %s ordered to %s", c.Guest, what)})
	return nil
}

// canPause: a person orders it, and the guest's partners do its work meanwhile.
func (s *State) canPause(g Guest, by Requester) *Refusal {
	if by.Role == RoleHost {
		return refuse(NotAllowed, "host %s cannot pause guest %s: only a person can", by.Name, g.Name)
	}
	if m, moving := s.Moves[g.Name]; moving {
		return refuse(Moving, "guest %s is being moved to %s (move %s): order it when the move has ended", g.Name, m.To, m.ID)
	}
	if s.Drill.On() {
		return refuse(Busy, "guest %s is not paused during drill %s: order it when the drill has ended", g.Name, s.Drill)
	}
	for _, p := range s.partners(g) {
		if m, moving := s.Moves[p.Name]; moving {
			return refuse(PartnerMoving, "guest %s is not paused while its partner %s is being moved (move %s): order it when the move has ended", g.Name, p.Name, m.ID)
		}
		if !p.hasCopy() || p.Paused() {
			return refuse(PartnerDown, "guest %s is not paused: its partner %s in group %s does not run; see `bumpless explain %s`", g.Name, p.Name, g.Group, p.Name)
		}
	}
	return nil
}

// isPaused refuses an order that needs a running guest.
func isPaused(g Guest) *Refusal {
	return refuse(NotRunning, "guest %s is paused by order of %s: `bumpless unpause %s` lets it run on", g.Name, g.Pause.By.Name, g.Name)
}
