package replicated

import (
	"cmp"
	"slices"
	"strings"
)

// Site identifies the Raft log and its site. It is created when the cluster is bootstrapped or recovered.
type Site struct {
	Lineage
	// Unconfirmed lists the hosts that had not confirmed at bootstrap or recovery that they run no guests. SettleLog
	// clears it.
	Unconfirmed []string `json:"unconfirmed,omitempty"`
	// Index is State.Index when the cluster was bootstrapped or recovered.
	Index uint64 `json:"index"`
	// Replaced lists the IDs of the logs that this log continues, oldest first. Each log lost its quorum and was
	// recovered on one host.
	Replaced []string `json:"replaced,omitempty"`
}

// Settled reports whether the leases of every earlier log have ended. No guest is started before.
func (s Site) Settled() bool { return len(s.Unconfirmed) == 0 }

// maxReplaced is the maximum length of Site.Replaced. Recovery is a rare, manual operation.
const maxReplaced = 16

// BeginSite is the first command after a bootstrap or a recovery. ID, Origin and Incarnation are as in Lineage.
// Replaces is the ID of the recovered log, or "" for a new site.
type BeginSite struct {
	ID          string   `json:"id"`
	Origin      string   `json:"origin,omitempty"`
	Incarnation uint64   `json:"incarnation,omitempty"`
	Unconfirmed []string `json:"unconfirmed,omitempty"`
	Replaces    string   `json:"replaces,omitempty"`
	// Level is the initial feature level (see MaxLevel) of a new site, whose hosts all run the same release. 0 keeps
	// the default.
	Level int `json:"level,omitempty"`
}

func (s *State) beginSite(c BeginSite, by Requester) *Refusal {
	switch {
	case c.ID == s.Site.ID:
		return nil
	case c.Replaces != s.Site.ID:
		return refuse(Stale, "the site already has the ID %s", s.Site.ID)
	case c.Level < 0:
		return refuse(Malformed, "a site cannot begin with the feature level %d", c.Level)
	case len(c.Unconfirmed) > MaxHosts:
		return refuse(Malformed, "%d hosts are listed as unconfirmed, but a site has at most %d hosts",
			len(c.Unconfirmed), MaxHosts)
	}
	replaced := slices.Clone(s.Site.Replaced)
	kind, what := EventSiteBootstrapped, "the cluster was bootstrapped"
	if c.Replaces != "" {
		replaced = append(replaced, c.Replaces)
		replaced = replaced[max(0, len(replaced)-maxReplaced):]
		s.disksAfterRecovery(by)
		s.skipLostEpochs(0)
		kind, what = EventSiteRecovered, "the cluster was recovered on host "+by.Name+" alone"
	}
	if len(c.Unconfirmed) > 0 {
		what += "; unreachable: " + strings.Join(c.Unconfirmed, ", ")
	}
	if c.Replaces == "" {
		s.Level = max(s.Level, c.Level)
	}
	log := Lineage{
		Origin:      cmp.Or(c.Origin, s.Site.Origin, c.ID),
		Incarnation: max(c.Incarnation, s.Site.Incarnation+1),
		ID:          c.ID,
		Host:        by.Name,
	}
	s.Site = Site{Lineage: log, Unconfirmed: c.Unconfirmed, Index: s.Index, Replaced: replaced}
	s.note(by, Event{Kind: kind, Text: what})
	return nil
}

// lostEpochs is more than the epochs that a superseded log can have allocated to a guest without this log's knowledge.
const lostEpochs = 1_000_000

// skipLostEpochs makes all future epochs higher than the epochs of a superseded log, so that no instance from that log
// is mistaken for a new instance. highest is an epoch that the superseded log is known to have reached.
func (s *State) skipLostEpochs(highest uint64) {
	s.RemovedEpoch = max(s.HighestEpoch(), highest) + lostEpochs
	for name, g := range s.Guests {
		g.Epoch = max(g.Epoch, highest) + lostEpochs
		s.Guests[name] = g
	}
}

// SurvivedRecovery reports whether the guest's current instance is older than the last recovery of the Raft log, so
// that commands about the instance may have been lost.
func (g Guest) SurvivedRecovery() bool { return g.Instance+lostEpochs <= g.Epoch }

// HighestEpoch returns the highest epoch that was allocated to any guest.
func (s State) HighestEpoch() uint64 {
	highest := s.RemovedEpoch
	for _, g := range s.Guests {
		highest = max(highest, g.Epoch)
	}
	return highest
}

// SettleLog declares that the failover delay has passed since the log with the given ID began. See Site.Settled.
type SettleLog struct {
	ID string `json:"id"`
}

func (s *State) settleLog(c SettleLog, _ Requester) *Refusal {
	if c.ID != s.Site.ID {
		return refuse(Stale, "the Raft log %s was replaced by the log %s", c.ID, s.Site.ID)
	}
	s.Site.Unconfirmed = nil
	s.Generation++
	return nil
}

// ContinueSite makes this log the successor of the log from which a backup was taken. Hosts that return with that log
// then give it up, as after a recovery.
type ContinueSite struct {
	// Origin is the ID of the saved site. Incarnation is higher than the incarnation of the saved log.
	Origin      string `json:"origin"`
	Incarnation uint64 `json:"incarnation"`
	// Epoch is the HighestEpoch of the saved state.
	Epoch uint64 `json:"epoch"`
}

// maxCounter bounds the counters that a command brings into the state, so that they cannot overflow.
const maxCounter = 1 << 53

func (s *State) continueSite(c ContinueSite, by Requester) *Refusal {
	switch {
	case c.Incarnation > maxCounter || c.Epoch > maxCounter:
		return refuse(Malformed, "the backup has the incarnation %d and the epoch %d: want at most %d",
			c.Incarnation, c.Epoch, uint64(maxCounter))
	case c.Origin == s.Site.Origin:
		return nil
	}
	s.Site.Origin, s.Site.Incarnation = c.Origin, max(c.Incarnation, s.Site.Incarnation+1)
	s.skipLostEpochs(c.Epoch)
	s.note(by, Event{
		Kind: EventSiteRecovered,
		Text: "the cluster continues the site " + c.Origin + " from a backup, and supersedes its earlier Raft logs",
	})
	return nil
}

// Supersedes reports whether s is at least as new as known. The state of a recovered cluster supersedes every state
// from before the recovery, even if its index is lower.
func (s State) Supersedes(known State) bool {
	if s.Site.ID == known.Site.ID {
		return s.Index >= known.Index
	}
	return s.Site.ID != "" && !slices.Contains(known.Site.Replaced, s.Site.ID)
}
