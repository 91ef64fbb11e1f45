package siteconfig

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/identity/trust"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/replicated"
)

// host is host-a of the example site, set up in a temporary directory.
type host struct {
	t       *testing.T
	site    config.Site
	options Options
	// keys has the keys of host-a, host-b and the witness.
	keys map[string]*trust.Store
}

func newHost(t *testing.T) *host {
	dir, err := os.MkdirTemp("", "bl") // run_dir must be short
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	site, err := config.Parse("example", config.Example)
	must(t, err)
	site = site.On(config.Local{StateDir: dir + "/state", RunDir: dir + "/run", PKIDir: dir + "/pki"})
	must(t, config.Saved{Site: site}.Setup(dir+"/host.yaml"))
	h := &host{t, site, Options{HostFile: dir + "/host.yaml", Self: "host-a", Log: slog.New(slog.DiscardHandler)}, nil}
	h.newCA(site.PKIDir)
	return h
}

// newCA gives each host a certificate of a new offline CA in dir.
func (h *host) newCA(dir string) {
	ca, err := pki.Init(dir, h.site.Site)
	must(h.t, err)
	site := h.site
	site.PKIDir, h.keys = dir, map[string]*trust.Store{}
	for _, name := range site.HostNames() {
		must(h.t, ca.Host(name))
		h.keys[name] = trust.Open(site, name, alarm.NewRegistry(name, h.options.Log), h.options.Log)
		must(h.t, h.keys[name].Reload())
	}
}

// signed returns c with the seal of a host that believes state.
func (h *host) signed(signer string, state replicated.State, c *replicated.SetConfig) *replicated.SetConfig {
	var last struct{ Statement statement }
	if state.Config.Seal != "" {
		must(h.t, json.Unmarshal([]byte(state.Config.Seal), &last))
	}
	revision := c.Base + 1
	if c.Settings == "" && len(c.Define) == 0 {
		revision = c.Base
	}
	must(h.t, (&Store{Keys: h.keys[signer], started: h.site}).sign(last.Statement, state, c, revision))
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start opens a Store as a new daemon would.
func (h *host) start() *Store {
	h.t.Helper()
	h.options.Alarms = alarm.NewRegistry("host-a", h.options.Log)
	s, err := Open(h.t.Context(), h.options)
	must(h.t, err)
	s.Keys = h.keys["host-a"]
	return s
}

// flush runs one pass of Store.Run, and returns the active alarms.
func (h *host) flush(s *Store) (ids []api.AlarmID) {
	ctx, cancel := context.WithCancel(h.t.Context())
	cancel()
	must(h.t, s.Run(ctx))
	for _, a := range h.options.Alarms.List() {
		ids = append(ids, a.ID)
	}
	return ids
}

// firstRevision returns the state of a new log with the site's initial configuration.
func (h *host) firstRevision(logID string) replicated.State {
	state := replicated.NewState()
	state.Site.ID = logID
	return h.commit(state, Command(config.Site{}, h.site))
}

// commit returns the state after a change that host-b has signed.
func (h *host) commit(state replicated.State, c *replicated.SetConfig) replicated.State {
	return h.apply(state, h.signed("host-b", state, c))
}

func (h *host) apply(state replicated.State, c *replicated.SetConfig) replicated.State {
	h.t.Helper()
	state, result := replicated.Apply(state, replicated.Command{SetConfig: c})
	must(h.t, result.Err())
	return state
}

// edited returns the newest configuration of state, and that configuration with old replaced by new.
func (h *host) edited(state replicated.State, old, new string) (before, after config.Site) {
	h.t.Helper()
	before, err := Read(state, state.Config.Revision)
	must(h.t, err)
	after, err = config.Parse("edited", []byte(strings.Replace(string(before.YAML()), old, new, 1)))
	must(h.t, err)
	return before, after
}

func (h *host) edit(state replicated.State, old, new string) replicated.State {
	return h.commit(state, Command(h.edited(state, old, new)))
}

func TestStartUsesLastAppliedRevision(t *testing.T) {
	h := newHost(t)
	first := h.firstRevision("log-1")
	second := h.edit(first, "margin_ms: 30", "margin_ms: 40")
	s := h.start()
	s.Follow(second)
	if alarms := h.flush(s); len(alarms) > 0 {
		t.Errorf("alarms = %v; want none", alarms)
	}
	must(t, os.RemoveAll(h.site.RunDir)) // a reboot

	s = h.start()
	for _, replayed := range []replicated.State{replicated.NewState(), first, second} {
		s.Follow(replayed)
		if c := s.Current(); c.Revision != 2 || c.Move.MarginMs != 40 || len(c.Guests) != 2 {
			t.Errorf("after revision %d: revision %d, margin %d ms, %d guests; want 2, 40, 2",
				replayed.Config.Revision, c.Revision, c.Move.MarginMs, len(c.Guests))
		}
	}
}

func TestRecoveredLogWinsEvenIfOlder(t *testing.T) {
	h := newHost(t)
	recovered := h.firstRevision("log-1")
	lost := h.edit(recovered, "margin_ms: 30", "margin_ms: 40")
	recovered.Site = replicated.Site{Lineage: replicated.Lineage{ID: "log-2"}, Replaced: []string{"log-1"}}
	recovered = h.commit(recovered, &replicated.SetConfig{Base: 1})
	s := h.start()
	for _, state := range []replicated.State{lost, recovered, lost} {
		s.Follow(state)
	}
	if got := s.Current().Move.MarginMs; got != 30 {
		t.Errorf("margin = %d ms; want 30, as in the recovered log", got)
	}
}

func TestUnreadableRevisionAlarmsAndBlocksGuest(t *testing.T) {
	h := newHost(t)
	state := h.firstRevision("log-1")
	s := h.start()
	s.Follow(state)
	c := Command(h.edited(state, "budget_ms: 300", "budget_ms: 200"))
	c.Define[0].Definition += "field_of_a_later_release: 1\n"
	s.Follow(h.commit(state, c))
	_, hasMain1 := s.Current().Guest("main1")
	_, hasMain2 := s.Current().Guest("main2")
	if alarms := h.flush(s); hasMain1 || !hasMain2 || !slices.Equal(alarms, []api.AlarmID{api.AlarmHostOutdated}) {
		t.Errorf("main1: %v, main2: %v, alarms %v; want only main2, and an alarm", hasMain1, hasMain2, alarms)
	}
}

func TestWatchdogChangeWaitsForRestart(t *testing.T) {
	h := newHost(t)
	state := h.edit(h.firstRevision("log-1"), "/dev/watchdog", "/dev/watchdog1")
	for _, want := range []struct {
		path   string
		alarms []api.AlarmID
	}{{"/dev/watchdog", []api.AlarmID{api.AlarmConfigRestartPending}}, {"/dev/watchdog1", nil}} {
		s := h.start()
		s.Follow(state)
		if path, alarms := s.Host("host-a").Watchdog.Path, h.flush(s); path != want.path ||
			!slices.Equal(alarms, want.alarms) {
			t.Errorf("watchdog %s, alarms %v; want %v", path, alarms, want)
		}
	}
}

func TestARevisionFromBeforeTheHostJoinedNeedsNoRestart(t *testing.T) {
	h := newHost(t)
	s := h.start()
	var err error
	h.site, err = config.Parse("earlier", []byte(strings.ReplaceAll(string(h.site.YAML()), "host-a", "host-c")))
	must(t, err)
	s.Follow(h.firstRevision("log-1"))
	if alarms := h.flush(s); slices.Contains(alarms, api.AlarmConfigRestartPending) {
		t.Errorf("alarms = %v; want no pending restart", alarms)
	}
}

func TestBrokenHostFileAndFailedSaveRaiseAlarms(t *testing.T) {
	h := newHost(t)
	must(t, os.WriteFile(h.options.HostFile, []byte("site: ["), 0o644))
	s := h.start()
	must(t, os.RemoveAll(h.site.StateDir))
	must(t, os.WriteFile(h.site.StateDir, nil, 0o600))
	s.Follow(h.firstRevision("log-1"))
	if alarms := h.flush(s); !slices.Contains(alarms, api.AlarmHostSetup) ||
		!slices.Contains(alarms, api.AlarmStateDisk) {
		t.Errorf("alarms = %v; want one for the host file and one for the disk", alarms)
	}
	must(t, os.Remove(h.site.StateDir))
	must(t, os.WriteFile(h.options.HostFile, h.site.Local().YAML(), 0o644))
	if alarms := h.flush(s); len(alarms) > 0 {
		t.Errorf("alarms after the repair = %v; want none", alarms)
	}
}

func TestHostWithoutConfigAsksOnlyServers(t *testing.T) {
	h := newHost(t)
	must(t, errors.Join(os.RemoveAll(h.site.StateDir), os.RemoveAll(h.site.RunDir)))
	asked := 0
	h.options.Fetch = func(_ context.Context, _ config.Local, _ string, p config.Peer) (config.Saved, error) {
		if p.Name == "witness" {
			t.Error("the host has asked the witness")
		}
		if asked++; asked == 1 {
			return config.Saved{}, errors.New("no answer")
		}
		return config.Saved{Site: h.site}, nil
	}
	h.flush(h.start())
	if saved, err := h.site.Local().Saved(); err != nil || len(saved.Site.Guests) != 2 {
		t.Errorf("Saved() = %d guests, %v; want the other server's configuration", len(saved.Site.Guests), err)
	}
}

func TestUnchangedConfigGivesEmptyCommand(t *testing.T) {
	h := newHost(t)
	old, _ := h.edited(h.firstRevision("log-1"), "", "")
	if c := Command(old, h.site); c.Settings != "" || len(c.Define)+len(c.Remove) > 0 {
		t.Errorf("Command() = %+v; want no change", c)
	}
}

func TestCheckRejectsUnusableConfig(t *testing.T) {
	h := newHost(t)
	state := h.firstRevision("log-1")
	running := state.Guests["main1"]
	running.MayRun = map[string]uint64{"host-a": 1}
	state.Guests["main1"] = running
	for want, edit := range map[string]func(*config.Site){
		"is redacted": func(s *config.Site) {
			s.Users = []config.User{{Name: "ann", Password: config.Redacted}}
		},
		"servers do not read": func(s *config.Site) {
			s.Guests[1].Streams = []config.Stream{{SCD: "a.scd", IED: "A"}}
		},
		"`bumpless guest restart main1`": func(s *config.Site) { s.Move.MarginMs, s.Guests[0].BudgetMs = 400, 500 },
		"is used by guest main2": func(s *config.Site) {
			s.Guests[0].MAC, s.Guests[1].MAC = "52:54:00:00:00:77", s.Guests[0].MAC
		},
		"hosts[host-b] would be unrea": func(s *config.Site) { s.Hosts[1].APIPort++ },
	} {
		old, next := h.edited(state, "", "")
		edit(&next)
		if err := Check(state, old, next); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Check() = %v; want an error with %q", err, want)
		}
	}
}

func TestWatchdogChangeAlarmAsksForReboot(t *testing.T) {
	h := newHost(t)
	h.start().Follow(h.edit(h.firstRevision("log-1"), "/dev/watchdog", "/dev/watchdog1"))
	if alarms := h.options.Alarms.List(); len(alarms) != 1 ||
		!strings.Contains(alarms[0].Text, "`bumpless host drain host-a`, then reboot") {
		t.Errorf("alarms = %v; want one that asks for a drain and a reboot", alarms)
	}
}

func TestLocalDiskGuestStaysStoppedAfterLostLog(t *testing.T) {
	site := newHost(t).site
	site.Guests[0].Disks, site.Guests[1].Disks = []config.Disk{{Kind: config.DiskLocal, Path: "/srv/a.img"}}, nil
	for revision, want := range map[int]bool{0: true, 7: false} {
		site.Revision = revision
		if d := firstRevision(site).Define; d[0].WantRunning != want || !d[1].WantRunning {
			t.Errorf("from revision %d: WantRunning = %v with a local disk, %v without; want %v, true", revision,
				d[0].WantRunning, d[1].WantRunning, want)
		}
	}
}

func TestRevisionWithoutThisHostIsNotSaved(t *testing.T) {
	h := newHost(t)
	s := h.start()
	var err error
	h.site, err = config.Parse("others", []byte(strings.ReplaceAll(string(h.site.YAML()), "host-a", "host-c")))
	must(t, err)
	s.Follow(h.firstRevision("log-1"))
	h.flush(s)
	if got := h.start().Current().Revision; got != 0 {
		t.Errorf("revision after a restart = %d; want the initial configuration", got)
	}
}
