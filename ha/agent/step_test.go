package agent

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// bench drives one agent in a test and keeps the actions of its last step.
type bench struct {
	*log
	agent   Agent
	actions []Action
}

func newBench(t testing.TB, l *log, self string) *bench {
	return &bench{
		log:   l,
		agent: New(Config{Self: self, Role: replicated.Server, Timing: DefaultTiming(), Fences: true, Level: 1}, 0),
	}
}

func (b *bench) step(at time.Duration, e Event) []Action {
	b.agent, b.actions = stepAndPet(b.agent, at, e)
	return b.actions
}

// lease delivers the current cluster state to the agent, lets it request a lease, and grants the lease.
func (b *bench) lease(at time.Duration) []Action {
	b.step(at, StateChanged{State: b.state})
	b.agent.lease.nextAsk = at
	b.step(at, Tick{})
	return b.step(at,
		LeaseReply{AskedAt: at, Granted: true, Terms: b.terms(), Index: b.state.Index, Log: b.state.Site.Lineage})
}

func find[A Action](actions []Action) (found []A) {
	for _, a := range actions {
		if x, ok := a.(A); ok {
			found = append(found, x)
		}
	}
	return found
}

const s = time.Second

func TestStepDoesNotModifyOldAgent(t *testing.T) {
	b := newBench(t, site(t).place("scada", "a"), "a")
	b.lease(1 * s)
	old := b.agent
	before := old.Summary(1 * s)
	sent := len(old.sent)
	b.step(2*s, GuestsObserved{Asked: 2 * s, Instances: []Observed{{Guest: "scada", Epoch: 1, Status: Running}}})
	b.step(2*s, LeadershipChanged{Leader: true, Term: 2})
	b.step(2*s, LeaseRequested{Host: "b", AskedAt: 7, Verified: true})
	b.step(5*s, Tick{})
	if after := old.Summary(1 * s); !reflect.DeepEqual(before, after) || len(old.sent) != sent || old.local.seen {
		t.Errorf("the old agent changed:\n%+v\n%+v", before, after)
	}
}

// A message from a migrator or QEMU may be too long or invalid UTF-8. Apply refuses such text, so the agent
// must clip it, or the move would never finish.
func TestMigrationMessagesAreClipped(t *testing.T) {
	for name, why := range map[string]string{
		"long": strings.Repeat("x", 5000), "cut inside a rune": strings.Repeat("ä", 5000),
		"no UTF-8": strings.Repeat("\xff", 5000),
	} {
		for _, side := range []string{"source", "doubtful source", "destination"} {
			t.Run(name+", "+side, func(t *testing.T) {
				l := site(t).place("scada", "a")
				b := newBench(t, l, map[string]string{"source": "a", "doubtful source": "a", "destination": "b"}[side])
				b.step(1*s, GuestsObserved{Asked: 1 * s})
				b.lease(1 * s)
				l.move("scada", "b")
				if side != "destination" {
					l.ready("scada")
					b.step(1*s, GuestsObserved{
						Asked:     1 * s,
						Instances: []Observed{{Guest: "scada", Epoch: 1, Status: Running}},
					})
				}
				b.step(1*s, StateChanged{State: l.state})
				if side == "destination" {
					b.step(1*s, GuestStarted{Guest: "scada", Epoch: 2, Err: "no"})
				}
				proposals := find[Propose](b.step(1*s, MoveResult{
					Move:      "scada-2",
					Outcome:   plan.Failed,
					Committed: side == "doubtful source",
					Why:       why,
				}))
				if len(proposals) != 1 {
					t.Fatalf("%d proposals; want the end of the move", len(proposals))
				}
				raw, err := proposals[0].Command.Encode()
				if err != nil {
					t.Fatal(err)
				}
				c, err := replicated.DecodeCommand(raw)
				if err != nil {
					t.Fatal(err)
				}
				if r := replicated.Check(l.state, c); !r.OK() {
					t.Errorf("Apply refuses %s: %s", proposals[0].ProposalKey, r.Text)
				}
			})
		}
	}
}

func TestFenceDetailIsClipped(t *testing.T) {
	l := site(t).place("scada", "b")
	b := newBench(t, l, "a")
	b.step(1*s, StateChanged{State: l.state})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 3})
	b.step(5*s, Tick{})
	gone := find[Propose](b.step(6*s, FenceResult{
		Host:    "b",
		AskedAt: 5 * s,
		Off:     true,
		Detail:  strings.Repeat("\xff", 5000),
		Survey:  streamsStopped,
	}))
	if len(gone) != 1 {
		t.Fatalf("%d proposals; want one", len(gone))
	}
	if d := gone[0].Command.HostGone.Detail; len(d) > replicated.MaxText || !utf8.ValidString(d) {
		t.Errorf("the detail has %d bytes, UTF-8 %v", len(d), utf8.ValidString(d))
	}
}

// A fence device may respond late, after the host was off, booted again and was granted a lease.
func TestLateFenceResultIsIgnored(t *testing.T) {
	l := site(t).place("scada", "b")
	b := newBench(t, l, "a")
	b.step(1*s, StateChanged{State: l.state})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 3})
	if asked := find[ReadPower](b.step(5*s, Tick{})); len(asked) != 1 || asked[0].AskedAt != 5*s {
		t.Fatalf("asked %+v; want one reading at 5 s", asked)
	}
	b.step(6*s, LeaseRequested{Host: "b", AskedAt: 1, Verified: true, Index: l.state.Index})
	if asked := find[ReadPower](b.step(10*s, Tick{})); len(asked) != 1 || asked[0].AskedAt != 10*s {
		t.Fatalf("asked %+v; want another reading at 10 s", asked)
	}
	off := func(askedAt time.Duration) Event {
		return FenceResult{Host: "b", AskedAt: askedAt, Off: true, Survey: streamsStopped}
	}
	if gone := find[Propose](b.step(11*s, off(5*s))); len(gone) != 0 {
		t.Errorf("the first power reading was accepted, although the host was granted a lease since")
	}
	if gone := find[Propose](b.step(12*s, off(10*s))); len(gone) != 1 ||
		!gone[0].LocalOnly || gone[0].Command.Term != 3 {
		t.Errorf("the second power reading gives %+v; want HostGone bound to term 3", gone)
	}
}

// QMP `cont` resumes the guest on the source even after it was handed to the destination. So no attempt to resume it
// may be pending when the next move starts.
func TestNoMoveDuringPendingResume(t *testing.T) {
	l := site(t).place("scada", "a")
	b := newBench(t, l, "a")
	running := []Observed{{Guest: "scada", Epoch: 1, Status: Running}}
	b.step(1*s, GuestsObserved{Asked: 1 * s, Instances: running})
	b.lease(1 * s)
	l.move("scada", "b").ready("scada")
	b.step(1*s, StateChanged{State: l.state})
	resume := find[ResumeSource](b.step(2*s, MoveResult{Move: "scada-2", Outcome: plan.Failed}))
	if len(resume) != 1 || resume[0].NotAfter > 3*s {
		t.Fatalf("ResumeSource = %+v; want one that ends within a second", resume)
	}
	l.do(asHost("a"), replicated.Command{FinishMove: &replicated.FinishMove{ID: "scada-2", Outcome: plan.Failed}})
	l.move("scada", "b").ready("scada")
	b.step(2100*time.Millisecond, GuestsObserved{Asked: 2100 * time.Millisecond, Instances: running})
	if run := find[RunMove](b.step(2100*time.Millisecond, StateChanged{State: l.state})); len(run) != 0 {
		t.Errorf("the next move begins while the first resume attempt may still be pending")
	}
	b.lease(2500 * time.Millisecond)
	run := find[RunMove](b.step(resume[0].NotAfter+1, Tick{}))
	if len(run) != 1 || run[0].Epoch != 1 {
		t.Errorf("RunMove = %+v after the deadline; want one for epoch 1", run)
	}
}

// Once the FinishMove command is proposed, it may take effect at any time. A migrator that started after the
// proposal could hand the guest over in a move that has already finished.
func TestAbandonedMoveNeverStarts(t *testing.T) {
	l := site(t).place("scada", "a")
	b := newBench(t, l, "a")
	running := []Observed{{Guest: "scada", Epoch: 1, Status: Running}}
	b.step(1*s, GuestsObserved{Asked: 1 * s, Instances: running})
	b.lease(1 * s)
	l.move("scada", "b")
	b.step(1*s, StateChanged{State: l.state})
	b.agent.cfg.Timing.PrepareTimeout = s
	late := 2*s + 1
	if ends := find[Propose](b.step(late, GuestsObserved{Asked: late, Instances: running})); len(ends) != 1 ||
		ends[0].Command.FinishMove == nil {
		t.Fatalf("proposals = %+v; want FinishMove", ends)
	}
	l.ready("scada") // committed before the proposed FinishMove
	if run := find[RunMove](b.step(late, StateChanged{State: l.state})); len(run) != 0 {
		t.Errorf("the source starts an abandoned move: %+v", run)
	}
	if allow := find[AllowStop](b.step(late, MoveAsksToStop{Move: "scada-2"})); len(allow) != 0 {
		t.Error("the source allows an abandoned move to stop the guest")
	}
}

// Each placement must take the previous placement into account. Otherwise all guests go to the host that was emptiest.
func TestGuestsArePlacedOneAfterTheOther(t *testing.T) {
	l := site(t)
	b := newBench(t, l, "w")
	b.agent.cfg.Role = replicated.Witness
	b.step(1*s, StateChanged{State: l.state})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 1})
	for _, host := range []string{"a", "b", "c"} {
		b.step(1*s, LeaseRequested{Host: host, AskedAt: 1, Verified: true})
	}
	actions := b.actions
	owners := map[string]string{}
	for range 3 {
		place := find[Propose](actions)
		if len(place) != 1 {
			t.Fatalf("%d placements at once; want one", len(place))
		}
		c := place[0].Command
		l.do(c.By, c)
		owners[c.Assign.Guest] = c.Assign.To
		actions = b.step(1*s, StateChanged{State: l.state})
	}
	hosts := []string{owners["main1"], owners["main2"], owners["scada"]}
	slices.Sort(hosts)
	if !slices.Equal(hosts, []string{"a", "b", "c"}) {
		t.Errorf("owners = %v; want one guest on each host", owners)
	}
}

// A lease request is lost if the leader dies. The next leader must receive a new request before the lease expires.
func TestUnansweredRequestIsRetried(t *testing.T) {
	asked := func(answer bool) (at []time.Duration) {
		b := newBench(t, site(t), "a")
		for now := s; now < 4*s; now += 250 * time.Millisecond {
			for _, a := range find[AskLease](b.step(now, Tick{})) {
				at = append(at, a.AskedAt)
				if answer {
					b.step(now, LeaseReply{AskedAt: a.AskedAt, Granted: true, Terms: b.terms()})
				}
			}
		}
		return at
	}
	if got, want := asked(true), []time.Duration{1 * s, 2 * s, 3 * s}; !slices.Equal(got, want) {
		t.Errorf("answered requests go out at %v; want %v", got, want)
	}
	if got := asked(false); len(got) != 12 {
		t.Errorf("unanswered requests go out at %v; want one on every tick", got)
	}
}

// The election may have used up most of the lease. Waiting for the next tick once killed a guest 300 ms after its host
// had become the leader.
func TestNewLeaderAsksForLeaseAtOnce(t *testing.T) {
	b := newBench(t, site(t), "a")
	b.lease(1 * s)
	b.step(1900*time.Millisecond, Tick{})
	at := 1910 * time.Millisecond
	if asks := find[AskLease](b.step(at, LeadershipChanged{Leader: true, Term: 2})); len(asks) != 1 ||
		asks[0].AskedAt != at {
		t.Errorf("a new leader asks %+v; want one request, at once", asks)
	}
}

func TestNoStartJustBeforeLeaseEnds(t *testing.T) {
	b := newBench(t, site(t), "a")
	b.step(1*s, GuestsObserved{Asked: 1 * s})
	b.lease(1 * s) // until 4 s
	b.place("scada", "a")
	if starts := find[StartGuest](b.step(3600*time.Millisecond, StateChanged{State: b.state})); len(starts) != 0 {
		t.Errorf("the agent starts %+v 400 ms before the lease ends", starts)
	}
	if starts := find[StartGuest](b.lease(3700 * time.Millisecond)); len(starts) != 1 {
		t.Errorf("%d starts with the next lease; want one", len(starts))
	}
}

func TestSourceResumesAlthoughTheNextMoveHasBegun(t *testing.T) {
	l := site(t).place("scada", "a").move("scada", "b").ready("scada")
	l.do(asHost("a"), replicated.Command{FinishMove: &replicated.FinishMove{ID: "scada-2", Outcome: plan.Failed}})
	b := newBench(t, l, "a")
	b.step(s, GuestsObserved{Asked: s, Instances: []Observed{{Guest: "scada", Epoch: 1, Status: Running}}})
	b.lease(s)
	b.step(s, StateChanged{State: l.move("scada", "b").state})
	b.step(2*s, GuestsObserved{Asked: 2 * s, Instances: []Observed{{Guest: "scada", Epoch: 1, Status: Paused}}})
	if len(find[ResumeSource](b.actions)) != 1 {
		t.Errorf("actions = %+v; want a ResumeSource", b.actions)
	}
}

// After a restart without a quorum, the cluster state can be older than the host's claim.
func TestPlacementFollowsANewerClaim(t *testing.T) {
	b := newBench(t, site(t).place("scada", "a"), "b")
	b.step(s, StateChanged{State: b.state})
	c := &b.agent.local.guests.edit("scada").claim
	c.Site, c.Host, c.Epoch = b.state.Site.ID, "b", 2
	if p := b.agent.Placement("scada"); p.Epoch != 2 || len(p.MayRun) != 1 || p.MayRun["b"] != 2 {
		t.Errorf("Placement() = %+v; want only epoch 2 on host b", p)
	}
}
