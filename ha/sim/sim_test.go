package sim

import (
	"hash/fnv"
	"testing"
	"time"
)

// This test runs the same 400 seeds as `make sim`.
func TestNoSeedViolatesAnInvariant(t *testing.T) {
	b := Batch{First: 1, Seeds: 400}
	if testing.Short() {
		b.Seeds = 100
	}
	r := b.Play()
	// Few recoveries run a guest under the old log, so play further recoveries until one has.
	for seed := b.First + b.Seeds; r.Stats.RanUnderOldLog == 0 && seed < 4000; seed++ {
		if ForSeed(seed).Recovery {
			more := Batch{First: seed, Seeds: 1}.Play()
			r.Stats.add(more.Stats)
			r.Violations = append(r.Violations, more.Violations...)
		}
	}
	for _, v := range r.Violations {
		t.Errorf("seed %d: %s\nplay it again: make sim SEED=%d TRANSCRIPT=1", v.Seed, v.What, v.Seed)
	}
	if err := r.Stats.CheckStops(); err != nil {
		t.Error(err)
	}
	if missing := r.Stats.Missing(); len(missing) > 0 {
		t.Errorf("these counters are zero for all seeds, so the simulator does not cover them: %v", missing)
	}
}

func TestNeedlessStopsAreLimited(t *testing.T) {
	for needless, ok := range map[int]bool{55_000: true, 65_000: false} {
		if err := (Stats{NeededStops: 10_000, NeedlessStops: needless}).CheckStops(); (err == nil) != ok {
			t.Errorf("CheckStops() with %d needless stops = %v; want accepted = %v", needless, err, ok)
		}
	}
}

// A failing seed must be reproducible.
func TestSeedIsDeterministic(t *testing.T) {
	play := func(seed uint64) (uint64, int) {
		h, lines := fnv.New64a(), 0
		o := ForSeed(seed)
		o.Trace = func(line string) { h.Write([]byte(line)); lines++ }
		if err := New(o).Run(); err != nil {
			t.Fatal(err)
		}
		return h.Sum64(), lines
	}
	one, lines := play(4)
	two, again := play(4)
	if one != two || lines != again || lines < 100 {
		t.Errorf("seed 4 gave two transcripts, of %d and %d lines", lines, again)
	}
	if other, _ := play(5); other == one {
		t.Error("seeds 4 and 5 gave the same transcript")
	}
}

// A checker that cannot fail proves nothing, so the checkers must detect each rule that is broken on purpose.
// TestScriptsAreCleanWhenNoRuleIsBroken runs the same scripts without a breakage.
func TestCheckersDetectBrokenRules(t *testing.T) {
	tests := []struct {
		rule   Breakage
		script func(*World) // nil to use the random faults of up to 300 seeds
	}{
		{SlowWatchdog, nil}, {SelfResume, nil}, {PetsAlways, nil},
		{LiesAboutDead, nil}, {ForgetsCommitFile, nil}, {KillsUnresponsive, nil},
		{KeepsTimeout, nil},
		{OpeningPets, aDaemonCrashesInALoop}, {NoQuorumLease, aLeaderIsCutOff},
	}
	for _, tt := range tests {
		t.Run(string(tt.rule), func(t *testing.T) {
			t.Parallel()
			for n := uint64(1); n <= 300; n++ {
				o := ForSeed(n)
				o.Break, o.Script = tt.rule, tt.script
				o.TimingChanges = o.TimingChanges || tt.rule == KeepsTimeout
				if err := New(o).Run(); err != nil {
					t.Logf("seed %d: %v", n, err)
					return
				}
			}
			t.Error("no seed detected the broken rule")
		})
	}
}

func TestScriptsAreCleanWhenNoRuleIsBroken(t *testing.T) {
	for name, script := range map[string]func(*World){"daemon crashes in a loop": aDaemonCrashesInALoop,
		"leader is cut off": aLeaderIsCutOff} {
		t.Run(name, func(t *testing.T) {
			for n := uint64(1); n <= 10; n++ {
				o := ForSeed(n)
				o.Script, o.Disks = script, false
				w := New(o)
				if err := w.Run(); err != nil {
					t.Errorf("seed %d: %v", n, err)
				}
				if w.Stats.Failovers == 0 {
					t.Errorf("seed %d: no failover occurred", n)
				}
			}
		})
	}
}

// The guests of a failed host must run again within the failover delay plus the time for a commit and a start. If the
// failed host was the leader, an election is added. The checkers verify that the failover is not too early.
func TestFailoverMeetsComputedBound(t *testing.T) {
	for _, leader := range []bool{false, true} {
		for n := uint64(1); n <= 40; n++ {
			w := New(Options{Seed: n, Servers: 3, Script: func(w *World) { loseAHost(w, leader) }})
			if err := w.Run(); err != nil {
				t.Errorf("seed %d, leader lost %v: %v", n, leader, err)
			}
			if w.Stats.Failovers == 0 {
				t.Errorf("seed %d: no failover occurred", n)
			}
		}
	}
}

func loseAHost(w *World, leader bool) {
	w.after(15*time.Second, func() {
		h, slack := busy(w, w.log.leader), 3*time.Second
		if leader {
			h, slack = w.log.leader, 6*time.Second
		}
		h.powerOff("lost for good")
		bound := w.check.longest(w.Timing.FailoverDelay()) + slack
		w.after(bound, func() {
			for guest := range groups {
				if list := w.check.running(guest); len(list) != 1 {
					w.check.fail("%v after its host was lost %s runs in %d places", bound, guest, len(list))
				}
			}
		})
	})
}

// Restarting or updating a daemon leaves its guests running, even on the leader. The next leader is elected and grants
// a lease while the new daemon is still waiting for its first lease.
func TestDaemonRestartKeepsGuestsRunning(t *testing.T) {
	for _, leader := range []bool{false, true} {
		for n := uint64(1); n <= 40; n++ {
			w := New(Options{Seed: n, Servers: 3, Script: func(w *World) { restartADaemon(w, leader) }})
			if err := w.Run(); err != nil {
				t.Errorf("seed %d, on the leader %v: %v", n, leader, err)
			}
			if starts := w.Stats.Starts; starts != len(groups) {
				t.Errorf("seed %d, on the leader %v: %d starts of %d guests", n, leader, starts, len(groups))
			}
		}
	}
}

func restartADaemon(w *World, leader bool) {
	w.after(15*time.Second, func() {
		h := busy(w, w.log.leader)
		if leader {
			h = w.log.leader
		}
		h.endDaemon()
		w.after(w.between(100*time.Millisecond, time.Second), h.startDaemon)
	})
}

// busy returns a server, other than but, that runs guests.
func busy(w *World, but *host) *host {
	for _, h := range w.hosts {
		if h != but && len(h.procs) > 0 {
			return h
		}
	}
	panic("no host runs a guest")
}

// aDaemonCrashesInALoop repeatedly crashes the daemon of a partitioned host whose guests cannot be killed.
func aDaemonCrashesInALoop(w *World) {
	w.after(15*time.Second, func() {
		h := busy(w, w.log.leader)
		for _, p := range h.procs {
			p.stuck = true
		}
		cutOff(w, h)
		for i := range 15 {
			w.after(time.Duration(i)*2*time.Second, func() {
				h.endDaemon()
				w.after(100*time.Millisecond, h.startDaemon)
			})
		}
	})
}

// aLeaderIsCutOff partitions a leader that runs guests and never notifies it of the new leader.
func aLeaderIsCutOff(w *World) {
	w.after(15*time.Second, func() {
		h := busy(w, nil)
		w.log.elect(h)
		w.after(5*time.Second, func() {
			h.raft.oust = true
			cutOff(w, h)
		})
	})
}

func cutOff(w *World, h *host) {
	for _, o := range w.hosts {
		if o != h {
			w.net.cutFor(h, o, w.Faults)
			w.net.cutFor(o, h, w.Faults)
		}
	}
}

// These seeds have found bugs. Changing the simulator's random choices also changes what these seeds simulate, so
// each bug of the product also needs a unit test.
func TestRegressionSeeds(t *testing.T) {
	for seed, what := range map[uint64]string{
		1295:  "the holder stalls just when the watchdog's timeout is raised",
		1963:  "a second machine with the runner's name ends its drill",
		3352:  "a host leaves service and returns between two states that the leader sees",
		4466:  "a daemon restarts without contact after the lease was shortened",
		4977:  "a daemon restarts with a saved lease that is shorter than the configured one",
		12624: "a move ends while its source withdraws the claim to an instance that it has yet to start",
		14091: "the first lease of a restarted daemon arrives after it has decided to kill",
		14476: "a restarted daemon has saved a short lease and replays a long one",
		14994: "a daemon restarts without contact after the lease was lengthened",
		15093: "the faults end just before a halted guest with a hung monitor is killed",
		17997: "a daemon restarts after a change of the lease",
		18498: "a frozen daemon passes an expired lease to the holder",
		19236: "a daemon restarts after a change of the lease",
		23205: "the halted source of a finished move survives its first kill",
		32441: "the policy changes while the cluster adopts an instance that started from a void claim",
		32586: "a move begins before its source has resumed from the previous move",
		38076: "the host of the newer instance restarts without a quorum, with a state that is older than its claim",
		38347: "an engineer confirms that a host is off while it starts a guest without a quorum",
		39030: "the destination of a move that is rolled back late has written to its image",
		50768: "an engineer tries to adopt an unfinished copy",
		56924: "a timer isolates the leader after the faults have ended",
		59252: "the owner restarts a guest while a wrong confirm-off has left an instance on a host without a bus",
		72261: "the destination of a move reboots after it has written alone, and before it has reported the move",
		76608: "a restarted daemon gets a longer grace period while its predecessor's lease lasts",
		90300: "a restarted daemon has a shorter lease and a longer grace period than the holder",
	} {
		o := ForSeed(seed)
		o.Standby = false // these seeds are older than the standbys
		if err := New(o).Run(); err != nil {
			t.Errorf("seed %d (%s): %v", seed, what, err)
		}
	}
}
