package siteconfig

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

// retryInterval separates attempts to fetch, save or bootstrap the configuration. It is also how often
// the host file is checked.
const retryInterval = time.Second

// Options are the dependencies of a Store.
type Options struct {
	// HostFile is the path of the host file, and Self the name of this host.
	HostFile, Self string
	// Fetch asks another server for the configuration. Open calls it only if this host has none saved.
	Fetch  func(ctx context.Context, local config.Local, self string, peer config.Peer) (config.Saved, error)
	Alarms *alarm.Registry
	Log    *slog.Logger
}

// Store keeps a config.Live, and its copy on disk, up to date with the cluster state.
type Store struct {
	*config.Live
	// Keys signs and verifies the configuration. Set it before the first call of Follow.
	Keys Keys

	o       Options
	local   config.Local
	started config.Site

	// followed identifies the last state that Follow has processed.
	followed version
	running  map[string]string // Guest.Running by name
	// validFile describes the host file as it was at validAt, when checkHostFile last found it valid.
	validFile fs.FileInfo
	validAt   time.Time

	mu        sync.Mutex
	applied   config.Saved
	evaluated evaluation
	unsaved   bool
	changed   chan struct{} // wakes Run
}

// version identifies the configuration of a state. It has the texts, because a hostile leader can change them without
// a new revision.
type version struct {
	logID    string
	revision uint64
	seal     string
	texts    texts
}

func (v version) equal(o version) bool {
	return v.logID == o.logID && v.revision == o.revision && v.seal == o.seal && v.texts.settings == o.texts.settings &&
		v.texts.numbers == o.texts.numbers && maps.Equal(v.texts.guests, o.texts.guests)
}

// Open loads the host file and the last applied configuration. If the host has none, as after the loss
// of its disk, Open asks the peers until one answers or ctx ends.
func Open(ctx context.Context, o Options) (*Store, error) {
	local, _, err := config.LoadLocal(o.HostFile) // Run reports a broken file
	if err != nil {
		return nil, err
	}
	s := &Store{o: o, local: local, changed: make(chan struct{}, 1)}
	if s.applied, err = local.Saved(); err != nil {
		o.Log.Warn("this host has no usable configuration and waits for another host to send it", "error", err)
		if s.applied, err = s.fetch(ctx); err != nil {
			return nil, err
		}
		s.unsaved = true
	}
	if len(s.applied.Verified) > 0 {
		if err := json.Unmarshal(s.applied.Verified, &s.evaluated.statement); err != nil {
			o.Log.Warn("cannot read which configuration this host has verified last", "error", err)
		}
	}
	s.started = s.applied.Site
	if _, ok := s.started.Host(o.Self); !ok {
		return nil, fmt.Errorf("the configuration of site %s has no host %q: pass --host with one of %s",
			s.started.Site, o.Self,
			strings.Join(s.started.HostNames(), ", "))
	}
	s.Live = config.NewLive(s.started)
	return s, nil
}

func (s *Store) fetch(ctx context.Context) (config.Saved, error) {
	for attempt := 0; ; attempt++ {
		var errs []error
		for _, p := range s.local.Peers {
			if p.Name == s.o.Self || p.Witness {
				continue
			}
			got, err := s.o.Fetch(ctx, s.local, s.o.Self, p)
			if err == nil {
				s.o.Log.Info("received the configuration", "from", p.Name, "revision", got.Site.Revision)
				got.Site = got.Site.On(s.local)
				return got, nil
			}
			errs = append(errs, err)
		}
		if len(errs) == 0 {
			return config.Saved{}, errors.New("this host has no configuration and no other server to ask: " +
				"create the site again, and restore it from a backup")
		}
		if attempt%60 == 0 {
			s.o.Log.Warn("no server sends the configuration; if none is left, create the site again, "+
				"and restore it from a backup", "error", errors.Join(errs...))
		}
		if !clock.Pause(ctx, retryInterval) {
			return config.Saved{}, ctx.Err()
		}
	}
}

// Applied returns the last configuration that this host has applied. Unlike Current, it has the new
// values of settings that take effect only after a restart of the daemon.
func (s *Store) Applied() config.Site { return s.saved().Site }

// Verified returns config.Saved.Verified. A new host that starts with it accepts no older configuration.
func (s *Store) Verified() string { return string(s.saved().Verified) }

func (s *Store) saved() config.Saved {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.applied
}

// Follow publishes the configuration of state if it has changed and a server has signed it. Call it with each new
// state, from one goroutine, and act only on the state that it returns; see Store.screen. It does not wait for the
// disk.
func (s *Store) Follow(state replicated.State) replicated.State {
	v := version{state.Site.ID, state.Config.Revision, state.Config.Seal, textsOf(state)}
	running := map[string]string{}
	for name, g := range state.Guests {
		running[name] = g.Running
	}
	changed := !v.equal(s.followed)
	s.mu.Lock()
	evaluated := s.evaluated
	s.mu.Unlock()
	// A doubt can end without a change of the state, as when this host learns of a new CA.
	if changed || evaluated.doubt != nil && time.Since(evaluated.at) >= retryInterval {
		evaluated, changed = s.evaluate(state, evaluated), true
	}
	evaluated.state = state
	screened, unsigned := s.screen(state, evaluated)
	evaluated.unsigned = unsigned
	s.mu.Lock()
	s.evaluated = evaluated
	s.mu.Unlock()
	if changed || !maps.Equal(running, s.running) {
		s.publish(screened, evaluated.doubt == nil)
	}
	s.followed, s.running = v, running
	return screened
}

// supersedes reports whether state has a configuration that is at least as new as the saved one. A
// daemon that has just started can see older states while it replays its log.
func supersedes(state replicated.State, saved config.Saved) bool {
	switch {
	case state.Config.Revision == 0:
		return false
	case state.Site.ID == saved.LogID:
		return state.Config.Revision >= uint64(saved.Site.Revision)
	}
	return !slices.Contains(saved.ReplacedLogs, state.Site.ID)
}

// apply takes the configuration of a state that this host has verified.
func (s *Store) apply(state replicated.State, verified statement) {
	site, err := Read(state, state.Config.Revision)
	if err != nil {
		s.o.Alarms.Set("config/read", api.NewAlarm(api.AlarmConfigNotApplied, api.Subject{}, fmt.Sprintf(
			"this host cannot read revision %d of the configuration and keeps its previous settings; "+
				"update this host or run `bumpless config rollback`: %v", state.Config.Revision, err)))
		return
	}
	s.o.Alarms.Set("config/read")
	site = site.On(s.local)
	s.mu.Lock()
	old := s.applied
	s.applied = config.Saved{
		Site: site, LogID: state.Site.ID, ReplacedLogs: state.Site.Replaced, Verified: verified.encode(),
	}
	s.unsaved = s.unsaved || old.LogID != state.Site.ID || old.Site.Revision != site.Revision ||
		!bytes.Equal(old.Verified, s.applied.Verified)
	s.mu.Unlock()
	select {
	case s.changed <- struct{}{}:
	default:
	}
	if old.Site.Revision != site.Revision {
		s.o.Log.Info("applied the configuration", "revision", site.Revision, "changed_fields",
			len(config.Diff(old.Site, site)))
	}
}

// publish publishes a configuration made of the applied site settings and the guest definitions in state. The agent
// acts on that state, so a guest must never be started with a definition from another revision. If state is not
// verified, all guests of the applied configuration stay.
func (s *Store) publish(state replicated.State, verified bool) {
	applied := s.saved()
	next := &config.Snapshot{
		Site:    applied.Site.KeepStartupSettings(s.started, s.o.Self),
		Running: map[string]config.Guest{},
	}
	inSync := !verified || applied.LogID == state.Site.ID && uint64(applied.Site.Revision) == state.Config.Revision
	if !inSync {
		next.Guests = nil
	}
	for _, name := range slices.Sorted(maps.Keys(state.Guests)) {
		g := state.Guests[name]
		var err error
		if g.Running != "" {
			next.Running[name], err = applied.Site.ParseGuest(name, []byte(g.Running), nil)
		}
		if !inSync && err == nil {
			var parsed config.Guest
			parsed, err = applied.Site.ParseGuest(name, []byte(g.Definition), nil)
			next.Guests = append(next.Guests, parsed)
		}
		if err != nil {
			s.o.Log.Error("cannot read a guest's definition; this host will not start the guest", "guest", name,
				"error", err)
			delete(next.Running, name)
			next.Guests = slices.DeleteFunc(slices.Clone(next.Guests), func(g config.Guest) bool {
				return g.Name == name || g.Name == ""
			})
		}
	}
	s.Set(next)

	var restart []api.Alarm
	// A host that has just joined replays revisions that lack it. No restart would apply them.
	_, listed := applied.Site.Host(s.o.Self)
	if applied.Site.NeedsReboot(s.started, s.o.Self) {
		restart = append(restart,
			api.NewAlarm(api.AlarmConfigRestartPending, api.Subject{}, config.RebootAdvice(s.o.Self)))
	} else if pending := config.Diff(next.Site.WithoutGuests(), applied.Site.WithoutGuests()); listed && len(pending) > 0 {
		restart = append(restart, api.NewAlarm(api.AlarmConfigRestartPending, api.Subject{}, fmt.Sprintf(
			"the change of %s takes effect when this host's daemon is restarted; restart one daemon at a time, "+
				"guests keep running",
			pending[0].Field)))
	}
	s.o.Alarms.Set("config/restart", restart...)
}

// Run saves each applied configuration and checks the host file, until ctx ends. Failures raise alarms.
func (s *Store) Run(ctx context.Context) error {
	tick := time.NewTicker(retryInterval)
	defer tick.Stop()
	for {
		s.save()
		s.checkHostFile()
		select {
		case <-ctx.Done():
			s.save()
			return nil
		case <-s.changed:
		case <-tick.C:
		}
	}
}

func (s *Store) save() {
	s.mu.Lock()
	saved, unsaved := s.applied, s.unsaved
	s.unsaved = false
	s.mu.Unlock()
	// The daemon cannot start with a revision that lacks its own host. A host that joins later replays
	// such revisions, and a removed host can receive one.
	if _, included := saved.Site.Host(s.o.Self); !unsaved || !included {
		return
	}
	err := s.local.Save(saved)
	if err == nil {
		s.o.Alarms.Set("config/save")
		return
	}
	s.mu.Lock()
	s.unsaved = true
	s.mu.Unlock()
	s.o.Alarms.Set("config/save", api.NewAlarm(api.AlarmConfigUnsaved, api.Subject{}, fmt.Sprintf(
		"this host uses revision %d of the configuration but cannot save it, and would start with an older one after "+
			"a reboot; "+
			"check its disk: %v", saved.Site.Revision, err)))
}

// checkHostFile reports a broken host file before the next start needs it. The last good copy is the
// file that this daemon has started with.
func (s *Store) checkHostFile() {
	// Parse an unchanged file only once a minute, which notices a lost copy and a change that kept the file's time.
	file, _ := os.Stat(s.o.HostFile) // nil after an error, which LoadLocal reports
	if was := s.validFile; os.SameFile(file, was) && file.Size() == was.Size() &&
		file.ModTime().Equal(was.ModTime()) && time.Since(s.validAt) < time.Minute {
		return
	}
	s.validFile = nil
	l, problem, err := config.LoadLocal(s.o.HostFile)
	if problem = errors.Join(problem, err); problem != nil {
		s.o.Alarms.Set("config/host-file", api.NewAlarm(api.AlarmConfigLocalFile, api.Subject{}, fmt.Sprintf(
			"the host file is invalid, so the daemon uses its last good copy; guests are not affected; "+
				"correct the file: %v", problem)))
		return
	}
	s.validFile, s.validAt = file, time.Now()
	s.o.Alarms.Set("config/host-file")
	if string(l.YAML()) == string(s.local.YAML()) {
		if err := l.KeepAsLastGood(s.o.HostFile); err != nil {
			s.o.Log.Debug("cannot update the last good copy of the host file", "error", err)
		}
	}
}

// Raft is the part of the Raft log that Bootstrap uses.
type Raft interface {
	State() replicated.State
	Leader() string
	// Term returns 0 unless this host leads and accepts commands.
	Term() uint64
	Propose(context.Context, replicated.Command) (replicated.Result, error)
}

// Bootstrap commits this host's configuration as revision 1 if the host leads a cluster that has none. It
// runs until ctx ends, because a host can become a member of a new log at any time.
func (s *Store) Bootstrap(ctx context.Context, raft Raft, await loop.AwaitFunc) error {
	due := func(replicated.State) bool { return raft.State().Config.Revision == 0 && raft.Term() != 0 }
	for more := true; more && await(ctx, due); more = clock.Pause(ctx, retryInterval) {
		c := replicated.Command{
			Version:   replicated.CommandVersion,
			By:        replicated.Requester{Name: s.o.Self, Role: replicated.RoleHost, AtMs: time.Now().UnixMilli()},
			SetConfig: firstRevision(s.Applied()),
		}
		proposal, cancel := context.WithTimeout(ctx, s.started.Timing.PeerTimeout(5*time.Second))
		var r replicated.Result
		// The signature of a witness does not count. A server that has the same configuration then signs it.
		err := s.sign(s.evaluation().statement, replicated.State{Site: raft.State().Site}, c.SetConfig, 1)
		if err == nil {
			r, err = raft.Propose(proposal, c)
		}
		cancel()
		if err != nil || !r.OK() && r.Code != replicated.Stale { // Stale: the log had not been replayed yet
			s.o.Log.Warn("cannot commit the initial configuration", "error", errors.Join(err, r.Err()))
		}
	}
	return nil
}

// firstRevision returns the command that commits site to a new log. If site comes from an earlier log,
// guests with local disks stay stopped: only that log knew which host has their newest images.
func firstRevision(site config.Site) *replicated.SetConfig {
	c := Command(config.Site{}, site)
	c.Comment = "initial configuration"
	for i, d := range c.Define {
		if site.Revision > 0 && d.LocalDisk && d.WantRunning {
			c.Define[i].WantRunning = false
			c.Comment = "restored from a lost log; guests with local disks stay stopped: " +
				"delete outdated images before you start them"
		}
	}
	return c
}
