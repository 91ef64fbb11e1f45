package siteconfig

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/replicated"
)

// ErrUnverified is the refusal to use or to change a configuration that this host has not verified.
var ErrUnverified = api.Refusef(replicated.NotAllowed,
	"this host cannot verify that a server has signed the cluster's configuration: see the alarm config.unsigned; "+
		"`bumpless config rollback` restores the last verified configuration")

// evaluation is what a Store has concluded about the last state that it has followed.
type evaluation struct {
	state replicated.State
	// statement describes the newest configuration that this host has verified.
	statement statement
	// doubt is why the configuration of state is not that configuration, as found at the time at. The definitions of
	// the verified guests are then in definitions.
	doubt       error
	at          time.Time
	definitions map[string]string
	// unsigned describes another part of state that screen has replaced, or is "".
	unsigned string
}

func (e evaluation) problem() error {
	switch {
	case e.doubt != nil:
		return fmt.Errorf("this host ignores revision %d of the configuration: %w", e.state.Config.Revision, e.doubt)
	case e.unsigned != "":
		return errors.New("this host ignores " + e.unsigned)
	}
	return nil
}

func (s *Store) evaluation() evaluation {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.evaluated
}

// Again returns a channel that delivers when Follow must be called again with the same state, or nil.
func (s *Store) Again() <-chan time.Time {
	if e := s.evaluation(); e.doubt == nil || e.state.Config.Revision == 0 {
		return nil
	}
	return time.After(sealInterval)
}

// evaluate applies the configuration of state if it is verified, and returns the successor of e.
func (s *Store) evaluate(state replicated.State, e evaluation) evaluation {
	st, err := s.verify(state, e.statement)
	switch {
	case err == nil:
		e.statement, e.definitions = st, nil
		s.apply(state, st)
	case e.doubt == nil:
		e.definitions = map[string]string{}
		for _, g := range s.Applied().Guests {
			e.definitions[g.Name] = string(g.YAML())
		}
	}
	// A new host replays older revisions, which needs no warning.
	if saved := s.saved(); err != nil && saved.LogID != "" && supersedes(state, saved) &&
		(e.doubt == nil || e.state.Config.Revision != state.Config.Revision) {
		s.o.Log.Warn("the configuration is not verified; the previous configuration stays in force",
			"revision", state.Config.Revision, "error", err)
	}
	e.doubt, e.at = err, time.Now()
	return e
}

// verify returns the statement that replaces last if this host may apply the configuration of state.
func (s *Store) verify(state replicated.State, last statement) (statement, error) {
	saved, t := s.saved(), textsOf(state)
	if state.Config.Revision == 0 || slices.Contains(saved.ReplacedLogs, state.Site.ID) {
		return last, errors.New("it is from an empty or a replaced Raft log")
	}
	st, err := s.open(state)
	if err == nil {
		if order := st.compare(last); order > 0 || order == 0 && last.covers(t) {
			return st, nil
		}
		err = errors.New("it is older than the configuration that this host has verified")
	}
	// What is in force here already needs no signature. So a configuration outlives its signer.
	if supersedes(state, saved) && (last.covers(t) || s.isApplied(state, last.Content == "")) {
		last.Content, last.Numbers = t.content(), hash(t.numbers)
		return last, nil
	}
	return last, err
}

// isApplied reports whether state has exactly the applied configuration. On a new host, the directories may differ.
func (s *Store) isApplied(state replicated.State, newHost bool) bool {
	own := s.Applied()
	if theirs, err := Read(state, state.Config.Revision); err == nil && newHost {
		own.StateDir, own.RunDir, own.PKIDir = theirs.StateDir, theirs.RunDir, theirs.PKIDir
	}
	want, got := textsAfter(replicated.State{}, Command(config.Site{}, own)), textsOf(state)
	return want.numbers == got.numbers && want.content() == got.content()
}

// screen returns state without what could give a hostile leader control of this host, and a description of one part
// that it has replaced. In the result:
//
//   - Each definition of a guest is verified. A guest that the verified configuration lacks has no definition.
//   - A member is a server only if the verified configuration has that role, and guests move only between servers.
//   - No name of a guest and no ID of a move can lead out of a directory.
func (s *Store) screen(state replicated.State, e evaluation) (_ replicated.State, unsigned string) {
	screened, cloned := state, false
	replace := func(format string, args ...any) {
		if unsigned = fmt.Sprintf(format, args...); !cloned {
			screened, cloned = state.Clone(), true
		}
	}
	servers := s.Applied().Servers()
	for _, name := range slices.Sorted(maps.Keys(state.Hosts)) {
		if h := state.Hosts[name]; state.IsMember(name) && h.Role != replicated.Witness &&
			!slices.Contains(servers, name) {
			replace("the role of host %.64q, which is not a server in the configuration: remove that host", name)
			h.Role = replicated.Witness
			screened.Hosts[name] = h
		}
	}
	for _, name := range slices.Sorted(maps.Keys(state.Guests)) {
		g := state.Guests[name]
		if g.Name != name || !isFileName(name) {
			replace("the guest with the invalid name %.64q", name)
			delete(screened.Guests, name)
			continue
		}
		if e.doubt != nil && g.Definition != e.definitions[name] {
			g.Running, g.Definition = g.Runs(), e.definitions[name] // a replayed state can have a signed older text
		}
		if g.Running != "" && !e.statement.mayRun(name, g.Running) {
			g.Running = ""
		}
		if was := state.Guests[name]; g.Running != was.Running || g.Definition != was.Definition {
			replace("a definition of guest %[1]s that no server has signed: run `bumpless guest restart %[1]s`", name)
			screened.Guests[name] = g
		}
	}
	invalid := func(guest string, m replicated.Move) bool {
		return m.Guest != guest || !isFileName(guest) || !isFileName(m.ID) ||
			!slices.Contains(servers, m.From) || !slices.Contains(servers, m.To)
	}
	for _, guest := range slices.Sorted(maps.Keys(state.Moves)) {
		if m := state.Moves[guest]; invalid(guest, m) {
			replace("the invalid move %.64q", m.ID)
			delete(screened.Moves, guest)
		}
	}
	for _, guest := range slices.Sorted(maps.Keys(state.Standbys)) {
		if m := state.Standbys[guest]; invalid(guest, m) {
			replace("the invalid standby %.64q", m.ID)
			screened.Standbys = maps.Clone(screened.Standbys) // State.Clone shares this map
			delete(screened.Standbys, guest)
		}
	}
	return screened, unsigned
}

func isFileName(name string) bool {
	return name != "" && name[0] != '.' && !strings.ContainsAny(name, "/,")
}

// Newest returns the configuration of state, or ErrUnverified.
func (s *Store) Newest(state replicated.State) (config.Site, error) {
	if s.evaluation().doubt != nil {
		return config.Site{}, ErrUnverified
	}
	return s.Read(state, state.Config.Revision)
}

// Read is like the function Read, but refuses a revision that no server has signed. A leader can forge the history.
func (s *Store) Read(state replicated.State, revision uint64) (config.Site, error) {
	st := s.evaluation().statement
	if settings, guests, ok := state.ConfigAt(revision); ok {
		if content := (texts{settings: settings, guests: guests}).content(); content != st.Content &&
			content != st.Earlier[revision] {
			return config.Site{}, fmt.Errorf("this host cannot verify that a server has signed revision %d", revision)
		}
	}
	if hash(state.Config.Numbers) != st.Numbers {
		state.Config.Numbers = s.Applied().NumbersYAML()
	}
	return Read(state, revision)
}
