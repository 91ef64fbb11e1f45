// Package siteconfig is the only reader of the configuration in the Raft log. It parses the
// configuration once for each change and publishes it as a config.Live, which all other parts of the
// daemon read or watch.
package siteconfig

import (
	"log/slog"
	"maps"
	"slices"

	"bumpless/appliance/config"
	"bumpless/ha/replicated"
)

// Store keeps a config.Live up to date with the cluster state.
type Store struct {
	*config.Live
	file  config.Site
	log   *slog.Logger
	texts map[string][2]string
}

// New returns a Store that starts with site.
func New(site config.Site, log *slog.Logger) *Store {
	return &Store{Live: config.NewLive(site), file: site, log: log}
}

// Follow publishes the configuration of state if it has changed. Call it with each new state, from one
// goroutine, before anything acts on that state.
func (s *Store) Follow(state replicated.State) {
	texts := map[string][2]string{}
	for name, g := range state.Guests {
		if g.Definition != "" {
			texts[name] = [2]string{g.Definition, g.Running}
		}
	}
	if maps.Equal(texts, s.texts) {
		return
	}
	s.texts = texts
	next := &config.Snapshot{Site: s.file, Running: map[string]config.Guest{}}
	next.Guests = slices.DeleteFunc(slices.Clone(s.file.Guests), func(g config.Guest) bool { return texts[g.Name][0] != "" })
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		g, err := s.file.ParseGuest(name, []byte(texts[name][0]), nil)
		if err != nil {
			s.log.Error("cannot read a guest's definition", "guest", name, "error", err)
			continue
		}
		next.Guests = append(next.Guests, g)
		if older, err := s.file.ParseGuest(name, []byte(texts[name][1]), nil); err == nil {
			next.Running[name] = older
		}
	}
	s.Set(next)
}
