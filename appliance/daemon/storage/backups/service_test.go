package backups

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/siteconfig"
	"bumpless/appliance/daemon/evidence/recorder"
	"bumpless/appliance/daemon/guests/guestagent"
	"bumpless/appliance/evidence"
	"bumpless/appliance/identity/pki"
	"bumpless/appliance/stationbus"
	"bumpless/appliance/storage/backup"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// bench is the Service of host-b in a site whose only guest is stopped, and has a kernel and an initrd. It is also the
// Service's Cluster.
type bench struct {
	*Service
	t                   *testing.T
	key, kernel, target string
	state               replicated.State

	mu       sync.Mutex
	hostAUp  bool
	noLeader bool
}

func (b *bench) NewestState(context.Context) replicated.State { return b.state }
func (b *bench) Peer(host string) *rpc.Client                 { return rpc.NewAbsentClient(host) }

func (b *bench) Submit(_ context.Context, c replicated.Command) error {
	if c.ContinueSite == nil {
		return errors.ErrUnsupported
	}
	return nil
}

func (b *bench) StateForRequest(context.Context) (replicated.State, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.noLeader {
		return b.state, api.Refusef("no-leader", "no leader is known")
	}
	return b.state, nil
}

func (b *bench) Reachable(_ context.Context, host string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return host == b.Self || b.hostAUp
}

func (b *bench) set(flag *bool, to bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	*flag = to
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

const benchSite = `version: 1
site: north
hosts:
  - {name: host-a, role: server, lan_a: 10.0.1.1, lan_b: 10.0.2.1, memory_for_guests_mib: 1024,
     bus_bridge: br0, watchdog: {kind: device}}
  - {name: host-b, role: server, lan_a: 10.0.1.2, lan_b: 10.0.2.2, memory_for_guests_mib: 1024,
     bus_bridge: br0, watchdog: {kind: device}}
  - {name: witness, role: witness, lan_a: 10.0.1.3, lan_b: 10.0.2.3}
state_dir: %[1]s/state
disk_dirs: [%[1]s]
backup: {public_keys: [%[2]s], target: %[1]s/nas, %[3]s}
guests:
  - {name: vm, memory_mib: 64, budget_ms: 500, mac: "52:54:00:00:00:01", kernel: %[1]s/kernel, initrd: %[1]s/initrd}
`

// newBench must be called in a synctest bubble. schedule has further settings of the section backup.
func newBench(t *testing.T, schedule string) *bench {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	key, public, err := backup.NewKey()
	must(t, err)
	site, err := config.Parse("site", fmt.Appendf(nil, benchSite, dir, public, schedule))
	must(t, err)
	b := &bench{t: t, key: key, kernel: dir + "/kernel", target: dir + "/nas"}
	must(t, os.Mkdir(b.target, 0o700), os.WriteFile(b.kernel, []byte("old"), 0o600),
		os.WriteFile(dir+"/initrd", []byte("initrd"), 0o600))
	var result replicated.Result
	b.state, result = replicated.Apply(replicated.NewState(), replicated.Command{
		Version:   replicated.CommandVersion,
		By:        replicated.Requester{Name: "eva", Role: api.Engineer},
		SetConfig: siteconfig.Command(config.Site{}, site),
	})
	if !result.OK() {
		t.Fatal(result)
	}
	g := b.state.Guests["vm"]
	g.WantRunning = false
	b.state.Guests["vm"], site.Revision = g, 1

	ca, err := pki.Init(dir+"/pki", "north")
	must(t, err)
	must(t, ca.Host("host-b", net.IPv4(127, 0, 0, 1)))
	live := config.NewLive(site)
	r := &recorder.Recorder{Deps: recorder.Deps{
		Log:      log,
		Config:   live,
		Self:     "host-b",
		Others:   func() []string { return nil },
		Facts:    func() evidence.Host { return evidence.Host{Name: "host-b", Release: "1"} },
		Presence: stationbus.NewPresence(live, "host-b", log),
		Written:  func(evidence.Record) {},
	}}
	r.Store, err = evidence.Open(dir + "/records")
	must(t, err)
	r.Signer, err = evidence.LoadSigner(dir+"/pki/host-b.crt", dir+"/pki/host-b.key")
	must(t, err)
	authority, err := evidence.Authority(dir + "/pki/ca.crt")
	r.Authority = func() *x509.CertPool { return authority }
	must(t, err)
	b.Service = New(Deps{
		AwaitWithin: func(_ context.Context, _ time.Duration, done func(replicated.State) bool) bool {
			return done(b.state)
		},
		Log:         log,
		Self:        "host-b",
		Config:      live,
		Hypervisor:  struct{ Hypervisor }{}, // the guest never runs
		Cluster:     b,
		Disks:       struct{ Disks }{},
		Agents:      new(guestagent.Service),
		State:       func() replicated.State { return b.state },
		Recorder:    r,
		Newest:      func(s replicated.State) (config.Site, error) { return siteconfig.Read(s, s.Config.Revision) },
		KeyFile:     dir + "/pki/host-b.key",
		CAFile:      dir + "/pki/ca.crt",
		Instances:   func() []agent.Observed { return nil },
		SpecOf:      func(config.Guest) vm.Spec { return vm.Spec{} },
		Release:     func(context.Context, string) error { return nil },
		Firmware:    func(string) ([]byte, error) { return nil, nil },
		Unprotected: func(string) string { return "" },
	})
	b.Register(api.NewMux(log))
	return b
}

// after lets d pass. It then checks the records that were written meanwhile, and the alarms.
func (b *bench) after(d time.Duration, records, alarms string) {
	b.t.Helper()
	before := len(b.Recorder.Store.List())
	time.Sleep(d)
	synctest.Wait()
	var written, raised []string
	for _, r := range b.Recorder.Store.List()[before:] {
		written = append(written, fmt.Sprintf("%s %s %s", time.UnixMilli(r.BeganMs).UTC().Format("02 15:04"), r.Kind,
			r.Verdict))
	}
	list, err := b.Read(b.t.Context())
	must(b.t, err)
	for _, a := range list {
		raised = append(raised, a.Key().String())
	}
	if strings.Join(written, ", ") != records || strings.Join(raised, ", ") != alarms {
		b.t.Fatalf("at %v: new records %q, alarms %v; want %q and %q", time.Now().UTC(), written, list, records, alarms)
	}
}

func TestScheduleBacksUpVerifiesAndPrunes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // begins at midnight on the first of January
		b := newBench(t, "interval_hours: 24, window: daily 02:00-04:00, keep: 2, verify_days: 2")
		go b.RunSchedule(t.Context())
		b.after(time.Hour, "", "backup.failed overdue")
		b.after(11*time.Hour, "01 02:00 backup passed, 01 02:00 backup-verification passed", "")
		b.after(day, "02 02:00 backup passed", "")
		b.after(day, "03 02:00 backup passed, 03 02:00 backup-verification passed", "")
		kept, err := filepath.Glob(b.target + "/backups/*")
		if must(t, err); len(kept) != 2 || !strings.HasPrefix(filepath.Base(kept[0]), "2-") {
			t.Errorf("the target has the backups %q; want the numbers 2 and 3", kept)
		}

		b.set(&b.hostAUp, true) // the first server runs the schedule
		b.after(day, "", "")
		b.set(&b.hostAUp, false)
		b.set(&b.noLeader, true)
		b.after(day, "", "backup.failed overdue")
		b.set(&b.noLeader, false)

		must(t, os.Rename(b.target, b.target+".unmounted"))
		b.after(14*time.Hour+30*time.Minute, "06 02:00 backup failed", "backup.failed, backup.failed overdue")
		must(t, os.Rename(b.target+".unmounted", b.target))
		b.after(time.Hour, "06 03:00 backup passed, 06 03:00 backup-verification passed", "")
	})
}

func TestScheduleKeepsItsInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, "interval_hours: 12, verify_days: 30")
		go b.RunSchedule(t.Context())
		b.after(time.Hour, "01 00:00 backup passed, 01 00:00 backup-verification passed", "")
		b.after(day, "01 12:00 backup passed, 02 00:00 backup passed", "")
	})
}

func TestRefusedRestoreChangesNothing(t *testing.T) {
	for _, r := range []api.BackupRequest{{Guest: "vm"}, {All: true}} {
		// The site refuses the definition from the start, or only after the transfer, or never.
		for accepted := range 3 {
			synctest.Test(t, func(t *testing.T) {
				b := newBench(t, "keep: 2")
				user, ignore := b.mux.As(api.Caller{Name: "eva", Role: api.Engineer}), func(api.Progress) {}
				must(t, api.CreateBackup.Call(t.Context(), user, api.BackupRequest{}, ignore))
				must(t, os.WriteFile(b.kernel, []byte("new"), 0o600))
				var dryRuns []bool
				api.Handle(b.mux, api.GetConfig, api.IgnoreRequest(func(context.Context) (api.Config, error) {
					return api.Config{Revision: 1, Text: string(b.Config.Current().YAML())}, nil
				}))
				api.Handle(b.mux, api.StopGuest, api.IgnoreCaller(
					func(context.Context, api.PowerRequest) (api.Accepted, error) { return api.Accepted{}, nil }))
				api.Handle(b.mux, api.ApplyConfig, api.IgnoreCaller(
					func(_ context.Context, r api.ApplyConfigRequest) (_ api.ConfigResult, err error) {
						if dryRuns = append(dryRuns, r.DryRun); accepted < 2 && len(dryRuns) > accepted {
							err = api.Refusef("missing-prerequisite", "no server can run guest vm")
						}
						return api.ConfigResult{}, err
					}))
				r.Key = b.key
				err := api.Restore.Call(t.Context(), user, r, ignore)
				synctest.Wait()
				kernel, _ := os.ReadFile(b.kernel)        // a missing file has the wrong content
				files, _ := filepath.Glob(b.kernel + "*") // the pattern is valid
				if accepted == 2 {
					if err != nil || string(kernel) != "old" || !slices.Contains(dryRuns, false) {
						t.Errorf("all = %v: restore = %v, kernel %q, dry runs %v; want the old kernel and a real request",
							r.All, err, kernel, dryRuns)
					}
				} else if !errors.As(err, new(*api.Refusal)) || string(kernel) != "new" || len(files) != 1 ||
					slices.Contains(dryRuns, false) {
					t.Errorf("all = %v: restore = %v, kernel %q, files %q, dry runs %v; want a refusal and no change",
						r.All, err, kernel, files, dryRuns)
				}
			})
		}
	}
}

func TestGuestThatARestoreLeftOffIsAnAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, "keep: 2")
		stop := func(restoreHost string) {
			b.state, _ = replicated.Apply(b.state, replicated.Command{
				Version:  replicated.CommandVersion,
				By:       replicated.Requester{Name: "eva", Role: api.Engineer},
				SetPower: &replicated.SetPower{Guest: "vm", To: replicated.PowerOff, RestoreHost: restoreHost},
			})
		}
		stop("host-a")
		b.after(0, "", "restore.unfinished vm")
		b.set(&b.hostAUp, true) // it knows whether its restore still runs
		b.after(0, "", "")
		stop("host-b")
		b.restoring.Store("vm", true)
		b.after(0, "", "")
		b.restoring.Delete("vm") // the restore has failed, or the daemon was restarted
		b.after(0, "", "restore.unfinished vm")
		stop("")
		b.after(0, "", "")
	})
}

func TestRestoreIsRefusedIfItsGuestsDisksHaveMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, "keep: 2")
		user, ignore := b.mux.As(api.Caller{Name: "eva", Role: api.Engineer}), func(api.Progress) {}
		must(t, api.CreateBackup.Call(t.Context(), user, api.BackupRequest{}, ignore))
		must(t, os.WriteFile(b.kernel, []byte("new"), 0o600))
		moveDisks := func(host string) {
			g := b.state.Guests["vm"]
			g.DiskHost = host
			b.state.Guests["vm"] = g
		}
		moveDisks("host-b")
		api.Handle(b.mux, api.GetConfig, api.IgnoreRequest(func(context.Context) (api.Config, error) {
			moveDisks("host-a") // at the end of the first check
			return api.Config{Revision: 1, Text: string(b.Config.Current().YAML())}, nil
		}))
		api.Handle(b.mux, api.StopGuest, api.IgnoreCaller(
			func(context.Context, api.PowerRequest) (_ api.Accepted, _ error) { return }))
		api.Handle(b.mux, api.ApplyConfig, api.IgnoreCaller(
			func(context.Context, api.ApplyConfigRequest) (_ api.ConfigResult, _ error) { return }))
		err := api.Restore.Call(t.Context(), user, api.BackupRequest{Guest: "vm", Key: b.key}, ignore)
		kernel, _ := os.ReadFile(b.kernel) // a missing file has the wrong content
		if !errors.As(err, new(*api.Refusal)) || string(kernel) != "new" {
			t.Errorf("restore = %v, kernel %q; want a refusal and no change", err, kernel)
		}
	})
}

// agentHypervisor has guests with a guest agent, whose sockets do not exist.
type agentHypervisor struct {
	guestagent.Hypervisor
	dialled bool
}

func (*agentHypervisor) Spec(string) (spec vm.Spec, _ bool)  { spec.Agent = true; return spec, true }
func (*agentHypervisor) DaemonSocket(string, uint64) string  { return "/none" }
func (h *agentHypervisor) AgentSocket(string, uint64) string { h.dialled = true; return "/none" }

func TestOnlyALocalBackupOfAGuestWithoutAPartnerFreezes(t *testing.T) {
	for _, tt := range []struct {
		request api.ReadGuestRequest
		group   string
		want    bool
	}{
		{api.ReadGuestRequest{}, "", false},
		{api.ReadGuestRequest{Freeze: true}, "", true},
		{api.ReadGuestRequest{Freeze: true}, "bay-1", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, h := newBench(t, "keep: 2"), new(agentHypervisor)
			b.Hypervisor, b.Agents.Hypervisor = h, h
			g := b.state.Guests["vm"]
			g.Group = tt.group
			_, _, err := b.freezeAndOpen(t.Context(), g, tt.request)
			if h.dialled != tt.want {
				t.Errorf("%+v: the guest agent was called: %v (%v)", tt, h.dialled, err)
			}
		})
	}
}
