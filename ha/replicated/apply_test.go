package replicated

import (
	"bumpless/ha/plan"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// log applies Raft commands in tests and holds the resulting cluster state.
type log struct {
	t     testing.TB
	state State
}

func asHost(name string) Requester { return Requester{Name: name, Role: RoleHost} }

var (
	operator = Requester{Name: "olga", Role: "OPERATOR"}
	engineer = Requester{Name: "emil", Role: "ENGINEER"}
)

// site returns a site with the witness w and the servers a, b and c, each with memory for four guests. The guests main1
// and main2 form a redundant pair. No guest runs yet.
func site(t testing.TB) *log {
	l := &log{t: t, state: NewState()}
	l.configure(settings("site", server("a"), server("b"), server("c"), HostSpec{Name: "w", Role: Witness}))
	for _, name := range []string{"main1", "main2", "scada"} {
		spec := GuestSpec{Name: name, MemoryMiB: 1024, BudgetMs: 300}
		if name != "scada" {
			spec.Group = "protection"
		}
		l.setSpec(spec)
	}
	return l
}

// setSpec adds a guest that is to run, or changes the spec of a guest without changing its definition.
func (l *log) setSpec(spec GuestSpec) *log {
	l.t.Helper()
	return l.configure(SetConfig{Define: []DefineGuest{{GuestSpec: spec, Definition: spec.Name, WantRunning: true}}})
}

// defining returns the command that defines a guest in the given revision.
func defining(base uint64, d DefineGuest) Command {
	return Command{SetConfig: &SetConfig{Base: base, Define: []DefineGuest{d}}}
}

func (l *log) try(by Requester, c Command) Result {
	c.By = by
	next, r := Apply(l.state, c)
	l.state = next
	return r
}

func (l *log) do(by Requester, c Command) Result {
	l.t.Helper()
	r := l.try(by, c)
	if !r.OK() {
		l.t.Fatalf("%s: %s", r.Code, r.Text)
	}
	for _, e := range l.state.Events {
		if e.Kind == "" {
			l.t.Fatalf("the event %q has no kind", e.Text)
		}
	}
	return r
}

func (l *log) place(guest, host string) *log {
	l.t.Helper()
	l.do(asHost("a"), Command{
		Assign: &Assign{Guest: guest, To: host, Epoch: l.state.Guests[guest].Epoch, Reason: "test"},
	})
	return l
}

func (l *log) move(guest, to string) *log {
	l.t.Helper()
	epoch := l.state.Guests[guest].Epoch
	l.do(operator, Command{
		BeginMove: &BeginMove{ID: MoveID(guest, epoch+1), Guest: guest, To: to, Epoch: epoch, Reason: "test"},
	})
	return l
}

func (l *log) ready(guest string) *log {
	l.t.Helper()
	m := l.state.Moves[guest]
	l.do(asHost(m.To), Command{DestinationReady: &DestinationReady{ID: m.ID, Addresses: []string{"192.0.2.1:7000"}}})
	return l
}

func (l *log) doubt(guest string) *log {
	l.t.Helper()
	m := l.state.Moves[guest]
	l.do(asHost(m.From), Command{MoveInDoubt: &MoveInDoubt{ID: m.ID, Reason: "no RUNNING"}})
	return l
}

func (l *log) gone(host string) *log {
	l.t.Helper()
	instances := map[string]uint64{}
	for name, g := range l.state.Guests {
		if tag, may := g.MayRun[host]; may {
			instances[name] = tag
		}
	}
	l.do(asHost("w"), Command{HostGone: &HostGone{Host: host, Proof: ConfirmedOff, Instances: instances}})
	return l
}

func (l *log) maintain(host string) *log {
	l.t.Helper()
	l.do(operator, Command{SetMaintenance: &SetMaintenance{Host: host, On: true, Reason: "fans"}})
	return l
}

func (l *log) want(guest string, wanted bool) *log {
	l.t.Helper()
	to := PowerOff
	if wanted {
		to = PowerOn
	}
	l.do(operator, Command{SetPower: &SetPower{Guest: guest, To: to}})
	return l
}

// This test checks the code of each refusal, and the part of its text that names the obstacle or the remedy.
func TestRefusalCodesAndTexts(t *testing.T) {
	long := strings.Repeat("x", MaxName+1)
	begin := func(guest, to string, epoch uint64) Command {
		return Command{BeginMove: &BeginMove{ID: MoveID(guest, epoch+1), Guest: guest, To: to, Epoch: epoch}}
	}
	tests := []struct {
		name  string
		given func(*log)
		by    Requester
		c     Command
		code  Code
		text  string
	}{
		{"an empty command", nil, operator, Command{}, Malformed, "update this host"},
		{"a command of a later release", nil, operator,
			Command{Version: 2, SetPower: &SetPower{Guest: "scada", To: PowerOff}}, Malformed, "update this host"},
		{"two commands at once", nil, operator, Command{SetPower: &SetPower{Guest: "scada", To: PowerOff},
			SetMaintenance: &SetMaintenance{Host: "a"}}, Malformed, "contains 2 operations"},
		{"a name with a space", nil, operator, Command{SetPower: &SetPower{Guest: "sca da", To: PowerOff}}, Malformed,
			"without spaces"},
		{"a name that is too long", nil, operator, Command{SetPower: &SetPower{Guest: long, To: PowerOff}}, Malformed,
			"1 to 64"},
		{"a reason that is too long", nil, operator,
			Command{SetMaintenance: &SetMaintenance{Host: "a", Reason: strings.Repeat("x", MaxText+1)}}, Malformed,
			"the reason (--reason) has 1025 bytes: want at most 1024"},
		{"a reason that is no UTF-8", nil, operator,
			Command{SetMaintenance: &SetMaintenance{Host: "a", Reason: "\xff"}}, Malformed, "UTF-8"},

		{"a host of an unknown role", nil, operator, Command{AddHost: &AddHost{HostSpec: HostSpec{Name: "d",
			Role: "router"}}}, Malformed, "a server or a witness"},
		{"a host with negative memory", nil, operator, Command{AddHost: &AddHost{HostSpec: HostSpec{Name: "d",
			Role: Server, MemoryMiB: -1}}}, Malformed, "-1 MiB"},
		{"the 17th host", func(l *log) {
			for i := range MaxHosts - 4 {
				l.do(operator, Command{AddHost: &AddHost{HostSpec: HostSpec{Name: fmt.Sprint("h", i), Role: Server}}})
			}
		}, operator, Command{AddHost: &AddHost{HostSpec: HostSpec{Name: "d", Role: Server}}}, LimitExceeded,
			"at most 16 hosts"},
		{"a guest with a negative budget", nil, operator, defining(4, DefineGuest{GuestSpec: GuestSpec{Name: "g",
			BudgetMs: -1}, Definition: "g"}), Malformed, "none may be negative"},
		{"a guest whose name leaves no room for a move's id", nil, operator,
			defining(4, DefineGuest{GuestSpec: GuestSpec{Name: long[:MaxGuestName+1]}, Definition: "g"}), Malformed,
			"more than 40 bytes"},
		{"the 65th guest", func(l *log) {
			for i := range MaxGuests - 3 {
				l.setSpec(GuestSpec{Name: fmt.Sprint("g", i)})
			}
		}, operator, defining(1+MaxGuests, guest("g", "g")), LimitExceeded, "at most 64 guests"},

		{"stopping an unknown guest", nil, operator, Command{SetPower: &SetPower{Guest: "missing", To: PowerOff}},
			NotFound, "see `bumpless guest list`"},
		{"stopping a guest that is being moved", func(l *log) { l.place("scada", "a").move("scada", "b") }, operator,
			Command{SetPower: &SetPower{Guest: "scada", To: PowerOff}}, Moving, "try again when the move has ended"},
		{"draining an unknown host", nil, operator, Command{SetMaintenance: &SetMaintenance{Host: "z", On: true}},
			NotFound, "see `bumpless status`"},

		{"assigning an unknown guest", nil, asHost("a"), Command{Assign: &Assign{Guest: "missing", To: "a"}}, NotFound,
			"see `bumpless guest list`"},
		{"assigning to an unknown host", nil, asHost("a"), Command{Assign: &Assign{Guest: "scada", To: "z"}}, NotFound,
			"see `bumpless status`"},
		{"assigning to a witness", nil, asHost("a"), Command{Assign: &Assign{Guest: "scada", To: "w"}}, NotInService,
			"runs no guests"},
		{"assigning with an old epoch", func(l *log) { l.place("scada", "a").gone("a") }, asHost("a"),
			Command{Assign: &Assign{Guest: "scada", To: "b"}}, Stale, "check its state and try again"},
		{"assigning a guest that may run elsewhere", func(l *log) { l.place("scada", "a") }, asHost("b"),
			Command{Assign: &Assign{Guest: "scada", To: "b", Epoch: 1}}, MayStillRun, "until it is proved stopped"},
		{"restarting a guest on another host's behalf", func(l *log) { l.place("scada", "a") }, asHost("b"),
			Command{Assign: &Assign{Guest: "scada", To: "a", Epoch: 1}}, MayStillRun, "only that host can restart it"},
		{"assigning a guest that is being moved", func(l *log) { l.place("scada", "a").move("scada", "b") },
			asHost("a"),
			Command{Assign: &Assign{Guest: "scada", To: "a", Epoch: 2}}, Moving, "move scada-2"},
		{"assigning a guest that a user has stopped", func(l *log) { l.want("scada", false) }, asHost("a"),
			Command{Assign: &Assign{Guest: "scada", To: "a"}}, NotRunning, "a user has stopped it"},
		{"assigning to a host in maintenance", func(l *log) { l.maintain("a") }, asHost("a"),
			Command{Assign: &Assign{Guest: "scada", To: "a"}}, NotInService, "`bumpless host resume a`"},
		{"assigning beside a partner", func(l *log) { l.place("main1", "a") }, asHost("a"),
			Command{Assign: &Assign{Guest: "main2", To: "a"}}, AntiAffinity, "its partner main1"},
		{"assigning to a full host", func(l *log) {
			l.setSpec(GuestSpec{Name: "big", MemoryMiB: 4000})
			l.place("big", "a")
		}, asHost("a"), Command{Assign: &Assign{Guest: "scada", To: "a"}}, InsufficientResources,
			"96 MiB free, 1024 MiB needed"},

		{"moving an unknown guest", nil, operator, begin("missing", "a", 0), NotFound, "see `bumpless guest list`"},
		{"moving a guest to where it is", func(l *log) { l.place("scada", "a") }, operator, begin("scada", "a", 1),
			AlreadyExists, "already on host a"},
		{"moving a guest that does not run", nil, operator, begin("scada", "a", 0), NotRunning,
			"is not known to run on exactly one host; see `bumpless guest show scada`"},
		{"moving a guest that is off", func(l *log) {
			l.setSpec(GuestSpec{Name: "spare", MemoryMiB: 64}).want("spare", false)
		}, operator, begin("spare", "a", 0), NotRunning, "guest spare is off: run `bumpless guest start spare` first"},
		{"a second move of the same guest", func(l *log) { l.place("scada", "a").move("scada", "b") }, operator,
			begin("scada", "c", 2), Moving, "wait until that move has ended"},
		{"a move's id for the second time", func(l *log) {
			l.place("scada", "a").move("scada", "b")
			l.do(asHost("a"), Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: plan.Refused}})
		}, operator, Command{BeginMove: &BeginMove{ID: "scada-2", Guest: "scada", To: "b", Epoch: 2}}, Stale,
			"has already been"},
		{"moving with an old epoch", func(l *log) { l.place("scada", "a") }, operator, begin("scada", "b", 0), Stale,
			"check its state and try again"},
		{"a leader's drain move that arrives when the drain is over", func(l *log) {
			l.place("scada", "a").maintain("a")
			l.do(operator, Command{SetMaintenance: &SetMaintenance{Host: "a"}})
		}, asHost("c"), Command{BeginMove: &BeginMove{ID: "scada-2", Guest: "scada", To: "b", Epoch: 1, Generation: 1}},
			Stale, "the site has changed since the move was planned"},
		{"moving to a host in maintenance", func(l *log) { l.place("scada", "a").maintain("b") }, operator,
			begin("scada", "b", 1), NotInService, "out of service"},
		{"moving to a partner's host", func(l *log) { l.place("main1", "a").place("main2", "b") }, operator,
			begin("main1", "b", 1), AntiAffinity, "its partner main2"},
		{"moving while a partner moves", func(l *log) { l.place("main1", "a").place("main2", "b").move("main2", "c") },
			operator, begin("main1", "c", 1), PartnerMoving,
			"cannot move main1: its partner main2 in group protection is being moved (move main2-2); " +
				"try again when that move has ended"},
		{"moving while a partner is down", func(l *log) { l.place("main1", "a") }, operator, begin("main1", "b", 1),
			PartnerDown, "its partner main2 is not proved able to trip"},
		{"forcing a move as an operator", func(l *log) { l.place("main1", "a") }, operator,
			Command{BeginMove: &BeginMove{ID: "main1-2", Guest: "main1", To: "b", Epoch: 1}, Force: true}, NotAllowed,
			"needs the role ENGINEER"},
		{"forcing a move while a partner moves",
			func(l *log) { l.place("main1", "a").place("main2", "b").move("main2", "c") }, engineer,
			Command{BeginMove: &BeginMove{ID: "main1-2", Guest: "main1", To: "c", Epoch: 1}, Force: true},
			PartnerMoving, "is being moved"},

		{"readiness of an unknown move", nil, asHost("b"), Command{DestinationReady: &DestinationReady{ID: "x-1"}},
			NotFound, "no move is named"},
		{"readiness from another host", func(l *log) { l.place("scada", "a").move("scada", "b") }, asHost("c"),
			Command{DestinationReady: &DestinationReady{ID: "scada-2"}}, NotAllowed, "not the destination"},
		{"readiness for the second time", func(l *log) { l.place("scada", "a").move("scada", "b").ready("scada") },
			asHost("b"),
			Command{DestinationReady: &DestinationReady{ID: "scada-2"}}, Stale, "already in phase ready"},
		{"readiness with too many addresses", nil, asHost("b"),
			Command{DestinationReady: &DestinationReady{ID: "scada-2", Addresses: make([]string, MaxAddresses+1)}},
			Malformed, "want at most 16"},

		{"the end of a move from an uninvolved host", func(l *log) { l.place("scada", "a").move("scada", "b") },
			asHost("c"),
			Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: plan.Moved}}, NotAllowed,
			"neither the source nor the destination"},
		{"a roll-back reported by the destination", func(l *log) { l.place("scada", "a").move("scada", "b") },
			asHost("b"),
			Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: plan.RolledBack}}, NotAllowed, "only the source a"},
		{"a roll-back after COMMIT",
			func(l *log) { l.place("scada", "a").move("scada", "b").ready("scada").doubt("scada") }, asHost("a"),
			Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: plan.RolledBack}}, Stale,
			"its outcome depends on the destination"},
		{"a roll-back by a source that has lost its instance", func(l *log) {
			l.place("scada", "a").move("scada", "b").ready("scada")
			l.do(asHost("a"), Command{ReportStopped: &ReportStopped{Host: "a", Guest: "scada", Epoch: 1}})
		}, asHost("a"), Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: plan.Failed}}, Stale,
			"the destination decides"},
		{"an unknown outcome", func(l *log) { l.place("scada", "a").move("scada", "b") }, asHost("a"),
			Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: "in-doubt"}}, Malformed,
			`cannot end in "in-doubt"`},
		{"the end of a move for the second time", func(l *log) {
			l.place("scada", "a").move("scada", "b")
			l.do(asHost("a"), Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: plan.Refused}})
		}, asHost("a"), Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: plan.Failed}}, Stale,
			"has ended: refused"},
		{"doubt reported by the destination", func(l *log) { l.place("scada", "a").move("scada", "b") }, asHost("b"),
			Command{MoveInDoubt: &MoveInDoubt{ID: "scada-2"}}, NotAllowed, "not the source"},

		{"a stop reported by another host", func(l *log) { l.place("scada", "a") }, asHost("b"),
			Command{ReportStopped: &ReportStopped{Host: "a", Guest: "scada", Epoch: 1}}, NotAllowed,
			"only the host itself"},
		{"the stop of an unknown guest", nil, asHost("a"),
			Command{ReportStopped: &ReportStopped{Host: "a", Guest: "missing"}}, NotFound, "see `bumpless guest list`"},
		{"the stop of an older instance", func(l *log) { l.place("scada", "a") }, asHost("a"),
			Command{ReportStopped: &ReportStopped{Host: "a", Guest: "scada", Epoch: 0}}, Stale,
			"an instance of epoch 1 may exist"},
		{"HostGone for an unknown host", nil, asHost("b"), Command{HostGone: &HostGone{Host: "z", Proof: DelayElapsed}},
			NotFound, "see `bumpless status`"},
		{"HostGone with an invalid proof", nil, asHost("b"),
			Command{HostGone: &HostGone{Host: "a", Proof: "it does not ping"}}, Malformed, "is not a valid proof"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := site(t)
			if tt.given != nil {
				tt.given(l)
			}
			before := l.state.Clone()
			r := l.try(tt.by, tt.c)
			if r.Code != tt.code || !strings.Contains(r.Text, tt.text) {
				t.Errorf("Apply() = %q, %q; want %q with %q", r.Code, r.Text, tt.code, tt.text)
			}
			before.Index++
			if !reflect.DeepEqual(l.state, before) {
				t.Error("a refused command changed more than the index")
			}
		})
	}
}

func TestACommandOfAnotherTermIsRefused(t *testing.T) {
	l := site(t).place("scada", "a")
	c := Command{
		By:       asHost("b"),
		Term:     3,
		HostGone: &HostGone{Host: "a", Proof: DelayElapsed, Instances: map[string]uint64{"scada": 1}},
	}
	s, r := ApplyEntry(l.state, c, 4)
	if r.Code != Stale || s.Guests["scada"].MayRun["a"] != 1 || s.Index != l.state.Index+1 {
		t.Errorf("ApplyEntry(term 4) = %+v, may run %v; want it stale and a left alone", r, s.Guests["scada"].MayRun)
	}
	if s, r = ApplyEntry(l.state, c, 3); !r.OK() || len(s.Guests["scada"].MayRun) != 0 {
		t.Errorf("ApplyEntry(term 3) = %+v, may run %v; want it applied", r, s.Guests["scada"].MayRun)
	}
}

// This test covers the paths through the move diagram in the package comment. For each path it checks which instance
// should run afterwards, and on which hosts an instance may exist.
func TestMoveOutcomes(t *testing.T) {
	propose := func(host string, c Command) func(*log) { return func(l *log) { l.do(asHost(host), c) } }
	finish := func(host string, o plan.Outcome) func(*log) {
		return propose(host, Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: o, Reason: "test"}})
	}
	stopped := func(host string, epoch uint64) func(*log) {
		return propose(host, Command{
			ReportStopped: &ReportStopped{Host: host, Guest: "scada", Epoch: epoch, Reason: "dead"},
		})
	}
	ready := func(l *log) { l.ready("scada") }
	doubt := func(l *log) { l.doubt("scada") }
	gone := func(host string) func(*log) { return func(l *log) { l.gone(host) } }
	tests := []struct {
		name     string
		steps    []func(*log)
		phase    Phase
		outcome  plan.Outcome
		late     bool
		owner    string
		instance uint64
		mayRun   string
	}{
		{"it has begun", nil, Preparing, "", false, "a", 1, "map[a:1 b:2]"},
		{"the source reports moved", []func(*log){ready, finish("a", plan.Moved)}, Finished, plan.Moved, false, "b", 2,
			"map[b:2]"},
		{"the destination reports moved", []func(*log){ready, finish("b", plan.Moved)}, Finished, plan.Moved, false,
			"b", 2,
			"map[b:2]"},
		{"the source reports refused", []func(*log){ready, finish("a", plan.Refused)}, Finished, plan.Refused, false,
			"a", 1,
			"map[a:1]"},
		{"the source rolls back", []func(*log){ready, finish("a", plan.RolledBack)}, Finished, plan.RolledBack, false,
			"a", 1,
			"map[a:1]"},
		{"the destination dies while preparing", []func(*log){stopped("b", 2)}, Finished, plan.Refused, false, "a", 1,
			"map[a:1]"},
		{"the destination dies when ready", []func(*log){ready, stopped("b", 2)}, Ready, "", false, "a", 1, "map[a:1]"},
		{"and then the source rolls back", []func(*log){ready, stopped("b", 2), finish("a", plan.RolledBack)}, Finished,
			plan.RolledBack, false, "a", 1, "map[a:1]"},
		{"and then the source had committed", []func(*log){ready, stopped("b", 2), doubt}, Finished, plan.RolledBack,
			true,
			"a", 1, "map[a:1]"},
		{"in doubt", []func(*log){ready, doubt}, InDoubt, "", false, "a", 1, "map[a:1 b:2]"},
		{"doubt reported twice", []func(*log){ready, doubt, doubt}, InDoubt, "", false, "a", 1, "map[a:1 b:2]"},
		{"in doubt, the destination runs", []func(*log){ready, doubt, finish("b", plan.Moved)}, Finished, plan.Moved,
			true, "b",
			2, "map[b:2]"},
		{"in doubt, the destination never ran", []func(*log){ready, doubt, stopped("b", 2)}, Finished, plan.RolledBack,
			true,
			"a", 1, "map[a:1]"},
		{"in doubt, the destination's host is gone", []func(*log){ready, doubt, gone("b")}, Finished, plan.RolledBack,
			true,
			"a", 1, "map[a:1]"},
		{"the source's host is gone", []func(*log){ready, gone("a")}, Ready, "", false, "a", 1, "map[b:2]"},
		{"and the destination runs", []func(*log){ready, gone("a"), finish("b", plan.Moved)}, Finished, plan.Moved,
			false, "b", 2,
			"map[b:2]"},
		{"and the destination never ran", []func(*log){ready, gone("a"), stopped("b", 2)}, Finished, plan.Failed,
			false, "",
			1, "map[]"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := site(t).place("scada", "a").move("scada", "b")
			for _, step := range tt.steps {
				step(l)
			}
			g := l.state.Guests["scada"]
			m, _ := l.state.FindMove("scada-2")
			if m.Phase != tt.phase || m.Outcome != tt.outcome || m.Late != tt.late {
				t.Errorf("move is %s %q late %v; want %s %q late %v",
					m.Phase, m.Outcome, m.Late, tt.phase, tt.outcome, tt.late)
			}
			if got := fmt.Sprint(g.MayRun); g.Owner != tt.owner || g.Instance != tt.instance || got != tt.mayRun ||
				g.Epoch != 2 {
				t.Errorf("guest: owner %q instance %d may run %s epoch %d; want %q %d %s 2",
					g.Owner, g.Instance, got, g.Epoch, tt.owner, tt.instance, tt.mayRun)
			}
			if _, on := l.state.Moves["scada"]; on != (tt.phase != Finished) {
				t.Errorf("move in progress = %v in phase %s", on, tt.phase)
			}
		})
	}
}

func TestFailoverAfterHostGone(t *testing.T) {
	l := site(t).place("scada", "a").gone("a")
	if g := l.state.Guests["scada"]; g.Owner != "" || len(g.MayRun) != 0 {
		t.Fatalf("after its host is gone the guest belongs to %q, may run %v; want no owner", g.Owner, g.MayRun)
	}
	r := l.do(asHost("b"), Command{Assign: &Assign{Guest: "scada", To: "b", Epoch: 1}})
	if g := l.state.Guests["scada"]; r.Epoch != 2 || g.Owner != "b" || g.Instance != 2 ||
		fmt.Sprint(g.MayRun) != "map[b:2]" {
		t.Errorf("Assign = epoch %d, %+v; want epoch 2 on b alone", r.Epoch, g)
	}
}

func TestHostGoneKeepsNewerInstances(t *testing.T) {
	l := site(t).place("scada", "a")
	l.do(asHost("a"), Command{Assign: &Assign{Guest: "scada", To: "a", Epoch: 1, Reason: "it died"}})
	l.do(asHost("b"), Command{
		HostGone: &HostGone{Host: "a", Proof: DelayElapsed, Instances: map[string]uint64{"scada": 1, "missing": 7}},
	})
	if may := l.state.Guests["scada"].MayRun; fmt.Sprint(may) != "map[a:2]" {
		t.Errorf("may run = %v; want the instance of epoch 2 untouched by a proof about epoch 1", may)
	}
}

func TestAStopIsReportedOnce(t *testing.T) {
	l := site(t).place("scada", "a")
	report := Command{ReportStopped: &ReportStopped{Host: "a", Guest: "scada", Epoch: 1}}
	l.do(asHost("a"), report)
	records := len(l.state.Events)
	l.do(asHost("a"), report)
	if len(l.state.Events) != records {
		t.Error("the second report is recorded")
	}
}

func TestADrainedHostIsInMaintenanceOnceItIsEmpty(t *testing.T) {
	l := site(t).place("scada", "a").maintain("a")
	if s := l.state.Hosts["a"].Service; s != plan.Draining {
		t.Fatalf("service = %s with a guest on it; want draining", s)
	}
	generation := l.state.Generation
	l.maintain("a")
	if l.state.Generation != generation+1 {
		t.Error("a second drain request does not make refused moves possible again")
	}
	l.move("scada", "b").ready("scada")
	l.do(asHost("b"), Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: plan.Moved}})
	if s := l.state.Hosts["a"].Service; s != plan.Maintenance {
		t.Fatalf("service = %s with nothing on it; want maintenance", s)
	}
	l.do(operator, Command{SetMaintenance: &SetMaintenance{Host: "a"}})
	if s := l.state.Hosts["a"].Service; s != plan.InService {
		t.Errorf("service = %s after resume; want in-service", s)
	}
}

func TestDefiningAGuestAgainKeepsItOff(t *testing.T) {
	l := site(t).want("scada", false)
	index := l.state.Generation
	spec := l.state.Guests["scada"].GuestSpec
	l.setSpec(spec)
	if l.state.Guests["scada"].WantRunning || l.state.Generation != index {
		t.Error("the same guest registered again changed something")
	}
	spec.BudgetMs = 100
	l.setSpec(spec)
	if g := l.state.Guests["scada"]; g.WantRunning || g.BudgetMs != 100 {
		t.Errorf("guest = %+v; want the new budget and the guest still stopped", g)
	}
	l.do(asHost("a"), Command{AddHost: &AddHost{HostSpec: HostSpec{Name: "a", Role: Server, MemoryMiB: 8192}}})
	if h := l.state.Hosts["a"]; h.MemoryMiB != 8192 || h.Service != plan.InService {
		t.Errorf("host = %+v; want the new memory", h)
	}
}

func TestAnEngineerMayForceMovingAGuestWithoutPartner(t *testing.T) {
	l := site(t).place("main1", "a")
	l.do(engineer, Command{BeginMove: &BeginMove{ID: "main1-2", Guest: "main1", To: "b", Epoch: 1}, Force: true})
	if m := l.state.Moves["main1"]; m.To != "b" || m.By != engineer {
		t.Errorf("move = %+v; want one to b, by the engineer", m)
	}
}

func TestTheStateStaysBounded(t *testing.T) {
	l := site(t).place("scada", "a")
	for range MaxEvents {
		epoch := l.state.Guests["scada"].Epoch
		l.move("scada", "b")
		l.do(asHost("a"), Command{
			FinishMove: &FinishMove{ID: MoveID("scada", epoch+1), Outcome: plan.Refused,
				Reason: strings.Repeat("w", MaxText)},
		})
	}
	if len(l.state.PastMoves) != MaxPastMoves || len(l.state.Events) != MaxEvents {
		t.Errorf("%d moves and %d records are kept; want %d and %d",
			len(l.state.PastMoves), len(l.state.Events), MaxPastMoves, MaxEvents)
	}
	if l.state.Guests["scada"].FailedMoves != MaxEvents {
		t.Errorf("tries = %d; want %d", l.state.Guests["scada"].FailedMoves, MaxEvents)
	}
	for _, r := range l.state.Events {
		if len(r.Text) > MaxText {
			t.Fatalf("an event has %d bytes", len(r.Text))
		}
	}
}

// Readers keep old states while more commands are applied, so Apply must not modify its input.
func TestApplyDoesNotModifyOldState(t *testing.T) {
	l := site(t)
	var kept []State
	var encoded []string
	steps := []func(){
		func() { l.place("scada", "a") }, func() { l.place("main1", "b") }, func() { l.move("scada", "b") },
		func() { l.ready("scada") },
		func() { l.doubt("scada") }, func() { l.gone("b") }, func() { l.place("main1", "c") },
		func() { l.maintain("a") }, func() { l.want("scada", false) },
	}
	for _, step := range steps {
		b, err := l.state.Encode()
		if err != nil {
			t.Fatal(err)
		}
		kept, encoded = append(kept, l.state), append(encoded, string(b))
		step()
	}
	for i, s := range kept {
		if b, err := s.Encode(); err != nil || string(b) != encoded[i] {
			t.Errorf("state %d has changed since (%v)", i, err)
		}
	}
}

func TestCloneIsIndependent(t *testing.T) {
	l := site(t).place("scada", "a").move("scada", "b")
	s := l.state
	before, err := s.Encode()
	if err != nil {
		t.Fatal(err)
	}
	c := s.Clone()
	c.Hosts["x"] = Host{}
	c.Guests["scada"].MayRun["x"] = 9
	c.Guests["x"] = Guest{}
	c.Moves["x"] = Move{}
	_ = append(c.PastMoves, Move{ID: "x"})
	_ = append(c.Events, Event{Text: "x"})
	if after, err := s.Encode(); err != nil || !slices.Equal(before, after) {
		t.Errorf("writing into the clone changed the original (%v)", err)
	}
}
