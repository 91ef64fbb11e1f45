package replicated

import (
	"fmt"
	"time"
)

// A drill takes something away from a site that is whole: a guest's pause, a LAN, a whole host.
// Two at the same time could take what each of them relies on. So the log gives the site to one
// drill at a time:
//
//	HoldDrill   the host that conducts it begins it, and renews its hold every few seconds
//	TakeDrill   the leader has not heard from that host for DrillSilence: it ends the drill itself
//	EndDrill    all is put back as it was

// Times of a conductor's hold. A conductor that could not renew it for DrillHold does nothing
// more; the leader takes the drill over after DrillSilence, counted from a later moment.
const (
	DrillRenewal = 5 * time.Second
	DrillHold    = 20 * time.Second
	DrillSilence = 25 * time.Second
)

// The values of Drill.Kind that stop guests.
const (
	DrillFailover = "failover" // kills the guest Target
	DrillPower    = "power"    // switches the host Target off
	DrillHang     = "hang"     // lets the watchdog reset the host Target
)

// Drill is the one that has the site, or the last one that had it.
type Drill struct {
	// Number counts the site's drills from 1.
	Number uint64 `json:"number"`
	Kind   string `json:"kind,omitempty"`
	Target string `json:"target,omitempty"`
	// Runner is the host that conducts it, "" when it has ended.
	Runner string `json:"runner,omitempty"`
	// Orphaned names the host that began it, when that was lost: what is left to do is to put
	// things back.
	Orphaned string `json:"orphaned,omitempty"`
	// Displaced reports whether another machine was admitted under the name Runner during the drill. The former
	// machine may still conduct it, so the drill can be neither renewed nor ended until the leader takes it over.
	Displaced bool `json:"displaced,omitempty"`
	// RequestedBy who ordered it, and when it began.
	RequestedBy Requester `json:"requested_by,omitzero"`
	// Approved: the second person, where the site demands one.
	Approved Requester `json:"approved,omitzero"`
	// Index is State.Index when the drill began.
	Index uint64 `json:"index,omitempty"`
	// Renewed is State.Index when the conductor spoke last.
	Renewed uint64 `json:"renewed,omitempty"`
}

// On tells whether the drill has the site.
func (d Drill) On() bool { return d.Runner != "" }

// String names it as the records do.
func (d Drill) String() string { return d.Kind + " " + d.Target }

// HoldDrill begins a drill, or renews the hold of the host that conducts it. Number is that of
// the last drill and 1, so that a command that arrives late begins nothing.
type HoldDrill struct {
	Number      uint64    `json:"number"`
	Kind        string    `json:"kind"`
	Target      string    `json:"target"`
	RequestedBy Requester `json:"requested_by"`
	// Approved: the second person, where the site demands one.
	Approved Requester `json:"approved,omitzero"`
}

// TakeDrill makes the leader the conductor of a drill whose own one, From, was lost.
type TakeDrill struct {
	Number uint64 `json:"number"`
	From   string `json:"from"`
}

// EndDrill gives the site back.
type EndDrill struct {
	Number uint64 `json:"number"`
}

func (s *State) holdDrill(c HoldDrill, by Requester) *Refusal {
	d := s.Drill
	same := d.Number == c.Number && d.Kind == c.Kind && d.Target == c.Target
	switch {
	case d.On() && same && d.Runner == by.Name && !d.Displaced:
		s.Drill.Renewed = s.Index
		return nil
	case d.On():
		return refuse(Busy, "drill %s has been on since entry %d, conducted by host %s: wait for its end", d, d.Renewed, d.Runner)
	case c.Number != d.Number+1:
		return refuse(Stale, "drill %d was meant, and the next one is %d", c.Number, d.Number+1)
	}
	s.Drill = Drill{Number: c.Number, Kind: c.Kind, Target: c.Target, Runner: by.Name, RequestedBy: c.RequestedBy, Approved: c.Approved, Index: s.Index, Renewed: s.Index}
	s.note(c.RequestedBy, Event{Kind: EventDrillBegun, Text: fmt.Sprintf("drill %s begins, conducted by host %s", s.Drill, by.Name)})
	return nil
}

func (s *State) takeDrill(c TakeDrill, by Requester) *Refusal {
	d := s.Drill
	if !d.On() || d.Number != c.Number || d.Runner != c.From {
		return refuse(Stale, "host %s does not conduct drill %d any more", c.From, c.Number)
	}
	if d.Orphaned == "" {
		d.Orphaned = d.Runner
	}
	d.Runner, d.Renewed, d.Displaced = by.Name, s.Index, false
	s.Drill = d
	s.note(by, Event{Kind: EventDrillOrphaned, Text: fmt.Sprintf("drill %s is ended by host %s: host %s, which conducted it, is not heard of", d, by.Name, c.From)})
	return nil
}

func (s *State) endDrill(c EndDrill, by Requester) *Refusal {
	d := s.Drill
	if d.Number != c.Number || !d.On() {
		return nil // said before
	}
	if d.Runner != by.Name {
		return refuse(NotAllowed, "host %s cannot end drill %s: host %s conducts it", by.Name, d, d.Runner)
	}
	if d.Displaced {
		return refuse(NotAllowed, "host %s cannot end drill %s: another machine with that name may still conduct it", by.Name, d)
	}
	s.Drill.Runner = ""
	s.note(by, Event{Kind: EventDrillEnded, Text: fmt.Sprintf("drill %s has ended", d)})
	return nil
}
