package firmwarestate

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm/firmware"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

var engineer = replicated.Requester{Name: "emil", Role: "ENGINEER"}

// site has the servers a and b with real Keepers, and the guest g. The test plays the agents and the guest.
type site struct {
	t     *testing.T
	state replicated.State
	a, b  *host
}

type host struct {
	*Keeper
	s         *site
	instances []agent.Observed
	cutOff    bool
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newSite(t *testing.T) *site {
	s := &site{t: t, state: replicated.NewState()}
	s.do("a", replicated.Command{BeginSite: &replicated.BeginSite{ID: rand.Text()}})
	s.do("", replicated.Command{SetConfig: &replicated.SetConfig{
		Settings: "site",
		Timing:   agent.DefaultTiming().Replicated(),
		Hosts: []replicated.HostSpec{{Name: "a", Role: replicated.Server}, {Name: "b", Role: replicated.Server},
			{Name: "w", Role: replicated.Witness}},
	}})
	s.a, s.b = &host{s: s}, &host{s: s}
	s.a.boot("a", t.TempDir())
	s.b.boot("b", t.TempDir())
	s.settle()
	s.addGuest()
	return s
}

// apply applies a command in the name of a host, or of an engineer if host is "".
func (s *site) apply(host string, c replicated.Command) error {
	if c.By = engineer; host != "" {
		c.By = replicated.Requester{Name: host, Role: replicated.RoleHost}
	}
	var r replicated.Result
	s.state, r = replicated.Apply(s.state, c)
	return r.Err()
}

func (s *site) do(host string, c replicated.Command) {
	s.t.Helper()
	must(s.t, s.apply(host, c))
}

func (s *site) guest() replicated.Guest { return s.state.Guests["g"] }

func (s *site) addGuest() {
	g := replicated.DefineGuest{GuestSpec: replicated.GuestSpec{Name: "g", BudgetMs: 300}, Definition: "g"}
	s.do("", replicated.Command{
		SetConfig: &replicated.SetConfig{Base: s.state.Config.Revision, Define: []replicated.DefineGuest{g}},
	})
}

func (s *site) power(to replicated.Power) {
	s.do("", replicated.Command{SetPower: &replicated.SetPower{Guest: "g", To: to}})
}

// settle lets the Keepers do their work.
func (s *site) settle() {
	for range 3 {
		for _, h := range []*host{s.a, s.b} {
			_ = h.share(s.t.Context())
			for _, g := range h.all() {
				_ = g.keep(s.t.Context())
			}
		}
	}
}

func (h *host) boot(name, dir string) {
	log := slog.New(slog.DiscardHandler)
	h.instances = nil
	h.Keeper = New(Deps{
		Log: log, Self: name, StateDir: dir, Alarms: alarm.NewRegistry(name, log),
		State: func() replicated.State { return h.s.state },
		Summary: func() agent.Summary {
			return agent.Summary{Leased: !h.cutOff, CaughtUp: !h.cutOff, Listed: true, Instances: h.instances}
		},
		Wait:  clock.Tick,
		Alive: func() ([]string, error) { return nil, nil },
		Saved: func(context.Context) {},
		Submit: func(_ context.Context, c replicated.Command) error {
			if c.By == engineer {
				return h.s.apply("", c)
			}
			return h.s.apply(name, c)
		},
	})
	key, err := loadKey(filepath.Join(dir, "firmware.key"))
	must(h.s.t, err)
	h.key.Store(&key)
}

// powerCut ends the host's instance, and proves that to the cluster. The host boots again, but stays cut off.
func (h *host) powerCut() {
	h.cutOff = true
	h.boot(h.Self, h.StateDir)
	h.s.do("w", replicated.Command{HostGone: &replicated.HostGone{Host: h.Self, Proof: replicated.ConfirmedOff,
		Instances: map[string]uint64{"g": h.s.guest().Epoch}}})
}

func (h *host) folder() folder { return folder(filepath.Join(h.StateDir, "guests", "g")) }

func (h *host) tpm() string {
	b, _ := os.ReadFile(h.folder().path(firmware.TPMFile))
	return string(b)
}

func (h *host) write(tpm string) {
	must(h.s.t, firmware.State{firmware.TPMFile: []byte(tpm)}.Write(string(h.folder())))
}

func (h *host) create(epoch uint64, incoming bool) {
	h.s.t.Helper()
	done, err := h.Prepare(h.s.t.Context(), "g", epoch, incoming)
	must(h.s.t, err)
	h.instances = []agent.Observed{{Guest: "g", Epoch: epoch}}
	done()
}

func (h *host) assign() {
	if !h.s.guest().WantRunning {
		h.s.power(replicated.PowerOn)
	}
	h.s.do(h.Self, replicated.Command{Assign: &replicated.Assign{Guest: "g", To: h.Self, Epoch: h.s.guest().Epoch}})
}

// start starts the guest on h, and checks which TPM state it gets.
func (h *host) start(want string) {
	h.s.t.Helper()
	h.cutOff = false
	h.assign()
	h.create(h.s.guest().Instance, false)
	if got := h.tpm(); got != want {
		h.s.t.Fatalf("the guest starts on %s with the TPM state %.40q; want %.40q", h.Self, got, want)
	}
}

// leave ends the host's instance and reports that, as the agent does once the guest is not in Unsaved.
func (h *host) leave() {
	h.s.t.Helper()
	h.instances = nil
	if !slices.Contains(h.Unsaved(), "g") {
		h.s.t.Fatal("Unsaved() lacks a guest that has just ended")
	}
	_ = h.guest("g").keep(h.s.t.Context())
	if len(h.Unsaved()) > 0 {
		h.s.t.Fatalf("Unsaved() = %v after the last save; want none", h.Unsaved())
	}
	h.s.do(h.Self, replicated.Command{
		ReportStopped: &replicated.ReportStopped{Host: h.Self, Guest: "g", Epoch: h.s.guest().Epoch},
	})
}

func (h *host) stop() {
	h.s.t.Helper()
	h.s.power(replicated.PowerOff)
	h.leave()
}

// move moves the guest from h to the other host. A move that fails leaves a part of the state there.
func (h *host) move(to *host, outcome plan.Outcome) {
	s := h.s
	id := replicated.MoveID("g", s.guest().Epoch+1)
	s.do("", replicated.Command{BeginMove: &replicated.BeginMove{ID: id, Guest: "g", To: to.Self, Epoch: s.guest().Epoch}})
	to.cutOff = false
	to.create(s.guest().Epoch, true)
	s.do(to.Self, replicated.Command{
		DestinationReady: &replicated.DestinationReady{ID: id, Addresses: []string{"192.0.2.1:1"}},
	})
	to.write("half of the state")
	_ = to.guest("g").keep(s.t.Context())
	if outcome == plan.Moved {
		to.write(h.tpm())
		h, to = to, h
	}
	s.do(h.Self, replicated.Command{FinishMove: &replicated.FinishMove{ID: id, Outcome: outcome}})
	to.leave()
}

// aside returns the TPM states that the host has set aside.
func (h *host) aside() (list []string) {
	paths, _ := filepath.Glob(h.folder().path(asideDir, "*"))
	for _, path := range paths {
		packed, err := os.ReadFile(path)
		must(h.s.t, err)
		files, err := firmware.Unpack(packed, firmware.AllFiles)
		must(h.s.t, err)
		list = append(list, string(files[firmware.TPMFile]))
	}
	return list
}

// running returns a site whose guest runs on a, and has saved the TPM state "saved".
func running(t *testing.T) *site {
	s := newSite(t)
	s.a.start("")
	s.a.write("saved")
	s.settle()
	return s
}

func TestUnsavedStateSurvivesAPowerCutOfItsHost(t *testing.T) {
	s := running(t)
	s.a.write("newer")
	s.a.powerCut()
	s.a.start("newer")
}

func TestStateFromAStartWithoutAQuorumIsKept(t *testing.T) {
	s := running(t)
	s.a.instances = nil // the guest crashes, and its last state is saved
	s.settle()
	s.a.cutOff = true
	s.a.PrepareAlone(t.Context(), agent.Claim{Guest: "g", Site: s.state.Site.ID, Epoch: s.guest().Instance})()
	s.a.instances = []agent.Observed{{Guest: "g", Epoch: s.guest().Instance}}
	s.a.write("alone")
	if err := s.a.guest("g").keep(t.Context()); !errors.Is(err, errNoQuorum) {
		t.Errorf("keep() = %v; want %v", err, errNoQuorum)
	}
	s.a.powerCut()
	s.a.start("alone")
}

func TestStateThatATakeoverMissedIsSetAsideAndCanBeUsed(t *testing.T) {
	s := running(t)
	s.a.write("never saved")
	s.a.powerCut()
	s.b.start("saved")
	s.a.cutOff = false
	s.settle()
	alarms := s.a.Alarms.List()
	if got := s.a.aside(); !slices.Equal(got, []string{"never saved"}) || len(alarms) != 1 ||
		alarms[0].ID != api.AlarmFirmwareSetAside {
		t.Fatalf("host a has set aside %q, with the alarms %v; want one state and one alarm", got, alarms)
	}
	s.b.stop()
	name := regexp.MustCompile(`\S+$`).FindString(alarms[0].Text)
	_, err := s.a.Set(t.Context(), s.state, engineer, api.FirmwareRequest{Guest: "g", SetAside: "../firmware.json"})
	if err == nil || !strings.Contains(err.Error(), name) {
		t.Errorf("Set(an unknown name) = %v; want an error that lists %s", err, name)
	}
	_, err = s.a.Set(t.Context(), s.state, engineer, api.FirmwareRequest{Guest: "g", SetAside: name})
	must(t, err)
	s.b.start("never saved")
	if !slices.Contains(s.a.aside(), "saved") {
		t.Errorf("host a has set aside %q; want the replaced state too", s.a.aside())
	}
}

// A site that has lost its whole Raft log gets its configuration back, but no firmware state.
func TestFilesOutliveALostLog(t *testing.T) {
	old := running(t)
	old.a.move(old.b, plan.Moved)
	old.b.write("newest")
	old.b.stop()
	old.settle()
	s := newSite(t)
	s.a.boot("a", old.a.StateDir)
	s.b.boot("b", old.b.StateDir)
	s.settle()
	s.a.start("saved") // nothing shows that b has a newer state
	s.settle()
	if got := s.b.aside(); !slices.Equal(got, []string{"newest"}) {
		t.Errorf("host b has set aside %q; want its state", got)
	}
}

func TestResetReplacesTheFilesOnEveryHost(t *testing.T) {
	s := running(t)
	for _, c := range []struct {
		r    api.FirmwareRequest
		want string
	}{{api.FirmwareRequest{DryRun: true}, "saved"}, {api.FirmwareRequest{KeepTPM: true}, "saved"}, {}} {
		s.a.stop()
		c.r.Guest = "g"
		_, err := s.b.Set(t.Context(), s.state, engineer, c.r)
		must(t, err)
		s.a.start(c.want)
	}
}

func TestDamagedFilesAreRestored(t *testing.T) {
	s := running(t)
	s.a.powerCut()
	must(t, os.Truncate(s.a.folder().path(firmware.TPMFile), 0))
	s.a.start("saved")
	s.a.stop()
	s.a.write("changed while the guest was off")
	s.a.start("saved")
}

func TestServerWithEmptyDiskWaitsForAnotherServer(t *testing.T) {
	s := running(t)
	s.a.powerCut()
	s.a.cutOff, s.b.cutOff = false, true
	s.a.boot("a", t.TempDir())
	s.settle()
	s.a.assign()
	if err := s.a.guest("g").prepare(s.guest().Instance, false); !errors.Is(err, errNotReader) {
		t.Fatalf("prepare() = %v; want %v", err, errNotReader)
	}
	s.b.cutOff = false
	s.settle()
	s.a.start("saved")
}

func TestOnlyMemberServersCanReadTheClusterState(t *testing.T) {
	s := running(t)
	packed, err := s.b.Export("g")
	must(t, err)
	files, err := firmware.Unpack(packed, firmware.AllFiles)
	if err != nil || string(files[firmware.TPMFile]) != "saved" {
		t.Fatalf("Export() = %q, %v; want the saved state", files, err)
	}
	if bytes.Contains(s.guest().Firmware.Content, packed[:16]) {
		t.Error("the cluster state has the archive in the clear")
	}
	if err := s.apply("w", replicated.Command{PublishKey: &replicated.PublishKey{Key: "00"}}); err == nil {
		t.Error("the witness has published a key")
	}
	s.do("", replicated.Command{RemoveHost: &replicated.RemoveHost{Host: "b"}})
	s.settle()
	if _, err := s.b.Export("g"); !errors.Is(err, errNotReader) {
		t.Errorf("Export() on a removed server = %v; want %v", err, errNotReader)
	}
}

func TestStateIsDeletedWithTheGuest(t *testing.T) {
	s := running(t)
	s.a.move(s.b, plan.Moved)
	s.b.stop()
	away := s.a.Keeper
	s.a.Keeper = s.b.Keeper // host a does nothing
	s.do("", replicated.Command{SetConfig: &replicated.SetConfig{Base: s.state.Config.Revision, Remove: []string{"g"}}})
	s.settle()
	s.addGuest()
	s.a.boot("a", away.StateDir)
	s.settle()
	for _, h := range []*host{s.a, s.b} {
		if _, err := os.Stat(string(h.folder())); err == nil {
			t.Errorf("host %s still has the folder of the removed guest", h.Self)
		}
	}
	s.a.start("")
}

func TestOversizedStateIsAnErrorAndIsNotOverwritten(t *testing.T) {
	s := running(t)
	large := make([]byte, replicated.MaxFirmwareBytes)
	rand.Read(large)
	s.a.write(string(large))
	if err := s.a.guest("g").keep(t.Context()); err == nil || !strings.Contains(err.Error(), "limit is 256 KiB") {
		t.Errorf("keep() = %v; want the limit named", err)
	}
	s.a.stop()
	s.a.start(string(large))
}

func TestSavesArePacedExceptForTheLast(t *testing.T) {
	s := running(t)
	large := make([]byte, 200<<10)
	var err error
	for n := 0; err == nil && n < 100; n++ {
		rand.Read(large)
		s.a.write(string(large))
		err = s.a.guest("g").keep(t.Context())
	}
	if !errors.Is(err, errPaced) {
		t.Errorf("keep() = %v after 20 MB of changes; want %v", err, errPaced)
	}
	s.a.stop()
	s.b.start(string(large))
}

func TestRewritingTheSameStateIsPaced(t *testing.T) {
	s := running(t)
	g := s.a.guest("g")
	g.comparisons.Every, g.comparisons.Burst = time.Hour, 3
	var err error
	for n := 0; err == nil && n < 10; n++ {
		at := time.Unix(int64(n), 0)
		must(t, os.Chtimes(s.a.folder().path(firmware.TPMFile), at, at))
		err = g.keep(t.Context())
	}
	if !errors.Is(err, errPaced) {
		t.Errorf("keep() = %v after 10 rewrites; want %v", err, errPaced)
	}
	s.a.write("last")
	s.a.stop()
	s.b.start("last")
}

// Only a power cut may cost a change, and only an unsaved change. Nothing else is set aside.
func TestRandomHistoriesLoseNoState(t *testing.T) {
	for seed := range uint64(3) {
		r := mathrand.New(mathrand.NewPCG(seed, 0))
		s := running(t)
		on, other := s.a, s.b
		for step := range 40 {
			if r.IntN(3) > 0 {
				on.write(fmt.Sprint("state ", step))
			}
			last := on.tpm()
			switch r.IntN(7) {
			case 0:
				on.stop()
				on, other = other, on
				on.start(last)
			case 1:
				on.instances = nil // a crash
				on.start(last)
			case 2:
				on.move(other, plan.Moved)
				on, other = other, on
				_ = on.guest("g").keep(t.Context())
			case 3:
				on.move(other, plan.Refused)
			case 4:
				on.powerCut()
				on.start(last)
			case 5:
				s.settle()
				on.powerCut()
				on, other = other, on
				on.start(last)
			case 6:
				s.settle()
				on.powerCut()
				on.cutOff, other.cutOff = false, false
				on.boot(on.Self, t.TempDir())
				s.settle()
				on.start(last)
			}
			if lost := append(on.aside(), other.aside()...); len(lost) > 0 {
				t.Fatalf("seed %d, step %d: the states %q were set aside", seed, step, lost)
			}
		}
	}
}

// FuzzOpen checks that changed content is rejected.
func FuzzOpen(f *testing.F) {
	key, err := kem.NewPrivateKey(bytes.Repeat([]byte{1}, keyBytes))
	if err != nil {
		f.Fatal(err)
	}
	s := replicated.State{Hosts: map[string]replicated.Host{"a": {Role: replicated.Server, FirmwareKey: publicOf(key)}}}
	sealed, err := Seal(s, []byte("archive"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(sealed.Content)
	f.Add(sealed.Content[:wrappedBytes])
	f.Fuzz(func(t *testing.T, content []byte) {
		got, err := open(replicated.SealedFirmware{Content: content, Readers: sealed.Readers}, key)
		if err == nil && len(content) > 0 && string(got) != "archive" {
			t.Errorf("open() = %q; want an error", got)
		}
	})
}
