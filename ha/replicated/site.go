package replicated

import (
	"slices"
	"strings"
)

// Site identifies the site that a Raft log belongs to. It is created when the cluster is bootstrapped.
type Site struct {
	ID string `json:"id"`
	// Unconfirmed lists the hosts that had not confirmed at bootstrap or recovery that they run no guests.
	Unconfirmed []string `json:"unconfirmed,omitempty"`
	// Index is State.Index when the cluster was bootstrapped or recovered.
	Index uint64 `json:"index"`
	// Replaced lists the previous site IDs, oldest first. Each belongs to a cluster that lost its quorum and was
	// recovered on one host. A host that still has one of these IDs rejoins with an empty Raft log.
	Replaced []string `json:"replaced,omitempty"`
}

// maxReplaced is the maximum length of Site.Replaced. Recovery is a rare, manual operation.
const maxReplaced = 16

// BeginSite is the first command after a bootstrap or a recovery. Replaces is the site's previous ID, or "" for a
// new site.
type BeginSite struct {
	ID          string   `json:"id"`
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
		kind, what = EventSiteRecovered, "the cluster was recovered on host "+by.Name+" alone"
	}
	if len(c.Unconfirmed) > 0 {
		what += "; unreachable: " + strings.Join(c.Unconfirmed, ", ")
	}
	if c.Replaces == "" {
		s.Level = max(s.Level, c.Level)
	}
	s.Site = Site{ID: c.ID, Unconfirmed: c.Unconfirmed, Index: s.Index, Replaced: replaced}
	s.note(by, Event{Kind: kind, Text: what})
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
