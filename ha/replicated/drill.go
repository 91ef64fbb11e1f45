package replicated

import (
	"fmt"
	"time"
)

// A drill injects a fault into a healthy site: it interrupts a guest, a LAN or a host. Two concurrent drills could
// each remove the redundancy that the other relies on, so the cluster state allows only one drill at a time:
//
//	HoldDrill   the runner (the host that runs the drill) starts it, and renews its hold every few seconds
//	TakeDrill   the leader has seen no renewal for DrillSilence, and takes over to clean up
//	EndDrill    the site has been restored

// The host that runs a drill holds a site-wide lock. It renews the lock every DrillRenewal, and stops the drill if it
// has failed to do so for DrillHold. The leader takes the drill over once it has seen no renewal for DrillSilence. The
// leader starts counting later than that host, so the two never act at the same time.
const (
	DrillRenewal = 5 * time.Second
	DrillHold    = 20 * time.Second
	DrillSilence = 25 * time.Second
)

// DrillLink is the Drill.Kind that disables each LAN of the host Target in turn.
const DrillLink = "link"

// The values of Drill.Kind that interrupt guests.
const (
	DrillMove     = "move"     // moves the guest Target away and back
	DrillFailover = "failover" // kills the guest Target
	DrillPower    = "power"    // switches the host Target off
	DrillHang     = "hang"     // lets the watchdog reset the host Target
)

// Drill is the drill in progress, or the most recent drill if none is in progress.
type Drill struct {
	// Number counts the site's drills from 1.
	Number uint64 `json:"number"`
	Kind   string `json:"kind,omitempty"`
	Target string `json:"target,omitempty"`
	// Runner is the host that runs the drill, or "" if the drill has ended.
	Runner string `json:"runner,omitempty"`
	// Orphaned names the host that began the drill, if that host failed during it. The host that has taken over only
	// restores the site.
	Orphaned string `json:"orphaned,omitempty"`
	// Displaced is true if another machine has taken over the host name in Runner during the drill. The former machine
	// may still be running the drill, so the drill can be neither renewed nor ended until the leader takes it over.
	Displaced bool `json:"displaced,omitempty"`
	// RequestedBy is the user who requested the drill, with the time at which it began.
	RequestedBy Requester `json:"requested_by,omitzero"`
	// Approved is the second user who approved the drill, if the site requires approval.
	Approved Requester `json:"approved,omitzero"`
	// Override is set if the drill needed --force because it leaves a bay without protection.
	Override *Override `json:"override,omitempty"`
	// Index is State.Index when the drill began.
	Index uint64 `json:"index,omitempty"`
	// Renewed is the State.Index at which the host that runs the drill last renewed its lock on it.
	Renewed uint64 `json:"renewed,omitempty"`
}

// On reports whether the drill is in progress.
func (d Drill) On() bool { return d.Runner != "" }

// Injects reports whether runner may inject a fault on host as a step of the drill. fault is DrillFailover with the
// guest's name, DrillHang, or the name of a LAN.
func (d Drill) Injects(runner, host, fault, guest string) bool {
	switch {
	case d.Runner != runner || d.Orphaned != "":
		return false
	case fault == DrillFailover:
		return d.Kind == fault && d.Target == guest
	case fault == DrillHang:
		return d.Kind == fault && d.Target == host
	}
	return d.Kind == DrillLink && d.Target == host
}

// String returns the drill's kind and target, as they appear in drill records.
func (d Drill) String() string { return d.Kind + " " + d.Target }

// HoldDrill starts a drill, or renews the site-wide lock of the host that runs it. For a new drill, Number must be the
// previous drill's number plus 1, so that a late command cannot start a drill.
type HoldDrill struct {
	Number      uint64    `json:"number"`
	Kind        string    `json:"kind"`
	Target      string    `json:"target"`
	RequestedBy Requester `json:"requested_by"`
	// Approved is the second user who approved the drill, if the site requires approval.
	Approved Requester `json:"approved,omitzero"`
}

// TakeDrill makes the leader responsible for a drill after the host that ran it, From, has failed.
type TakeDrill struct {
	Number uint64 `json:"number"`
	From   string `json:"from"`
}

// EndDrill ends a drill, which allows the next drill to start.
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
		return refuse(Busy, "drill %s is in progress (renewed at entry %d, run by host %s): wait until it has ended",
			d, d.Renewed, d.Runner)
	case c.Number != d.Number+1:
		return refuse(Stale, "the command is for drill number %d, but the next drill is number %d",
			c.Number, d.Number+1)
	}
	s.Drill = Drill{
		Number:      c.Number,
		Kind:        c.Kind,
		Target:      c.Target,
		Runner:      by.Name,
		RequestedBy: c.RequestedBy,
		Approved:    c.Approved,
		Index:       s.Index,
		Renewed:     s.Index,
	}
	s.note(c.RequestedBy, Event{
		Kind: EventDrillBegun,
		Text: fmt.Sprintf("drill %s begins, run by host %s", s.Drill, by.Name),
	})
	return nil
}

func (s *State) takeDrill(c TakeDrill, by Requester) *Refusal {
	d := s.Drill
	if !d.On() || d.Number != c.Number || d.Runner != c.From {
		return refuse(Stale, "host %s no longer runs drill %d", c.From, c.Number)
	}
	if d.Orphaned == "" {
		d.Orphaned = d.Runner
	}
	d.Runner, d.Renewed, d.Displaced = by.Name, s.Index, false
	s.Drill = d
	text := fmt.Sprintf("drill %s is being ended by host %s, because its runner, host %s, is unreachable",
		d, by.Name, c.From)
	s.note(by, Event{Kind: EventDrillOrphaned, Text: text})
	return nil
}

func (s *State) endDrill(c EndDrill, by Requester) *Refusal {
	d := s.Drill
	if d.Number != c.Number || !d.On() {
		return nil // a duplicate command; the drill has already ended
	}
	if d.Runner != by.Name {
		return refuse(NotAllowed, "host %s cannot end drill %s: host %s runs it", by.Name, d, d.Runner)
	}
	if d.Displaced {
		return refuse(NotAllowed, "host %s cannot end drill %s: another machine with that name may still run it",
			by.Name, d)
	}
	s.Drill.Runner = ""
	s.note(by, Event{Kind: EventDrillEnded, Text: fmt.Sprintf("drill %s has ended", d)})
	return nil
}
