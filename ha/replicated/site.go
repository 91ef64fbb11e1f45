package replicated

import (
	"slices"
	"strings"
)

// Site is the identity of the site whose log this is. It is made once.
type Site struct {
	ID string `json:"id"`
	// Unconfirmed hosts had not said that nothing runs on them when the log was begun.
	Unconfirmed []string `json:"unconfirmed,omitempty"`
	// Index is State.Index when the log was begun, or recovered.
	Index uint64 `json:"index"`
	// Replaced ids, oldest first, of logs that lost their quorum and were recovered on
	// one host. A host with one of those takes part with a new log.
	Replaced []string `json:"replaced,omitempty"`
}

// maxReplaced bounds Site.Replaced; a site is recovered by hand, and seldom.
const maxReplaced = 16

// BeginSite is the first command of a log. Replaces is the id that the site had before, ""
// at its very beginning.
type BeginSite struct {
	ID          string   `json:"id"`
	Unconfirmed []string `json:"unconfirmed,omitempty"`
	Replaces    string   `json:"replaces,omitempty"`
	// Level is the feature level that a new site begins with: all its hosts begin with one
	// release. 0 leaves it as it is.
	Level int `json:"level,omitempty"`
}

func (s *State) beginSite(c BeginSite, by Requester) *Refusal {
	switch {
	case c.ID == s.Site.ID:
		return nil
	case c.Replaces != s.Site.ID:
		return refuse(Stale, "the site has the id %s already", s.Site.ID)
	case c.Level < 0:
		return refuse(Malformed, "a site cannot begin with the feature level %d", c.Level)
	case len(c.Unconfirmed) > MaxHosts:
		return refuse(Malformed, "%d hosts are unheard, a site has %d at most", len(c.Unconfirmed), MaxHosts)
	}
	replaced := slices.Clone(s.Site.Replaced)
	kind, what := EventSiteBootstrapped, "the site's log begins"
	if c.Replaces != "" {
		replaced = append(replaced, c.Replaces)
		replaced = replaced[max(0, len(replaced)-maxReplaced):]
		kind, what = EventSiteRecovered, "the site's log was recovered on host "+by.Name+" alone"
	}
	if len(c.Unconfirmed) > 0 {
		what += "; not heard: " + strings.Join(c.Unconfirmed, ", ")
	}
	if c.Replaces == "" {
		s.Level = max(s.Level, c.Level)
	}
	s.Site = Site{ID: c.ID, Unconfirmed: c.Unconfirmed, Index: s.Index, Replaced: replaced}
	s.note(by, Event{Kind: kind, Text: what})
	return nil
}

// Supersedes tells whether s is as new as known, or newer. A log that was recovered from an
// older one counts from there, and supersedes all that was in the former one.
func (s State) Supersedes(known State) bool {
	if s.Site.ID == known.Site.ID {
		return s.Index >= known.Index
	}
	return s.Site.ID != "" && !slices.Contains(known.Site.Replaced, s.Site.ID)
}
