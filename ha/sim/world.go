package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Options configures a run. The zero values of Servers, Faults and Timing select defaults.
type Options struct {
	Seed uint64
	// Servers is the number of servers: 2 (plus a witness) or 3.
	Servers int
	// Faults is the duration of the phase in which faults are injected.
	Faults time.Duration
	Timing agent.Timing
	// TimingChanges makes an engineer change the timing repeatedly. Timing is then the lower limit of every field.
	TimingChanges bool
	// Fences is true if the site has fence devices.
	Fences bool
	// Lies makes fence devices and operators report that running hosts are off. See evidence.go.
	Lies bool
	// Disks gives guests local disks, most of them with a replica.
	Disks bool
	// Standby gives most guests a standby. Otherwise no guest has one.
	Standby bool
	// Recovery makes the site lose its quorum, so that an operator recovers it. See recovery.go.
	Recovery bool
	// Break selects a rule to break on purpose, to show that the checkers detect it.
	Break Breakage
	// Script, if not nil, replaces the seed's random faults and operator requests.
	Script func(*World)
	// Trace, if not nil, is called with each line of the transcript.
	Trace func(line string)
}

// ForSeed returns the standard options for a seed. All other random choices of the run also derive from the seed.
func ForSeed(seed uint64) Options {
	o := Options{Seed: seed, Fences: seed%4 == 0, Disks: seed%11 >= 2 && seed%11 <= 4}
	if o.TimingChanges = seed%7 == 0; o.TimingChanges {
		o.Faults = 100 * time.Second // a shortened lease timing needs up to 30 s to take full effect
	}
	o.Standby = seed%3 == 1
	o.Lies = seed%8 == 4 && !o.TimingChanges
	if o.Recovery = seed%13 == 6 && !o.Disks && !o.TimingChanges && !o.Lies; o.Recovery {
		o.Faults = 70 * time.Second
	}
	return o
}

// Breakage is a rule that a run breaks on purpose.
type Breakage string

// The rules that a run can break. Each simulates a plausible bug.
const (
	SlowWatchdog      Breakage = "the watchdog takes three times its configured timeout"
	SelfResume        Breakage = "a restarted daemon resumes every paused guest"
	PetsAlways        Breakage = "the holder pets the watchdog regardless of its verdict"
	LiesAboutDead     Breakage = "an instance that survives a kill disappears from the process scan"
	ForgetsCommitFile Breakage = "the commit file is not created"
	OpeningPets       Breakage = "a daemon pets the watchdog by closing and opening it"
	NoQuorumLease     Breakage = "leases are granted without asking a quorum"
	KeepsTimeout      Breakage = "a watchdog keeps its first timeout, but reports the requested timeout"
	KillsUnresponsive Breakage = "an instance whose monitor does not respond is killed"
)

// defaultTiming returns the product's default timing with some random values, and with shorter retry delays so that a
// run contains more retries.
func defaultTiming(r *rand.Rand) agent.Timing {
	t := agent.DefaultTiming()
	// The short timeout expires in the middle of a move's preparation.
	t.PrepareTimeout = []time.Duration{200 * time.Millisecond, 5 * time.Second}[min(1, r.IntN(4))]
	t.RetryMin, t.RetryMax = time.Second, 8*time.Second
	t.DriftPPM = []int{0, 500, 20_000, 100_000}[r.IntN(4)]
	t.LeaderLease = []time.Duration{0, time.Second}[r.IntN(2)] // only a safety margin, so 0 must be safe too
	return t
}

// World is the state of one simulation run.
type World struct {
	Options
	rng   *rand.Rand
	now   time.Duration
	queue queue
	count uint64

	first            agent.Timing // timing of the first configuration revision
	hosts            []*host
	net              network
	log              raftLog
	recovery         recovery
	check            checker
	faultsEnded      bool // faults have ended
	guestFailures    int  // see maxGuestFailures
	faults           []fault
	moving           bool  // this seed moves guests continuously
	withHealthFaults bool  // this seed injects hardware health faults
	replaced         *host // the host that a spare has impersonated, if any
	// isolated is the configured failover policy of each guest.
	isolated map[string]plan.Failover
	standby  map[string]plan.StandbyPolicy // by guest
	disks    map[string]diskChoice         // by guest; only for guests with a local disk
	// probability of a fault at a critical moment, such as a step of a move, before that moment's weight is applied
	eager  float64
	pace   float64 // scales the intervals between random faults
	daemon int     // ID of the most recently started daemon
	pids   int     // number of processes that were started without a quorum
	Stats  Stats
}

// New creates a simulated cluster whose hosts power on during the first simulated second.
func New(o Options) *World {
	w := &World{Options: o, rng: rand.New(rand.NewPCG(o.Seed, 0x6275_6d70_6c65_7373))}
	if w.Servers == 0 {
		w.Servers = 2 + w.rng.IntN(2)
	}
	if w.Faults == 0 {
		w.Faults = 50 * time.Second
	}
	if w.Timing == (agent.Timing{}) {
		w.Timing = defaultTiming(w.rng)
	}
	w.first = w.Timing
	if w.TimingChanges {
		w.first = w.anyTiming()
	}
	w.net.init(w)
	w.log.init(w)
	w.check.init(w)
	for i := range 3 {
		h := &host{w: w, name: string(rune('a' + i)), role: replicated.Server, claims: map[string]storedClaim{}}
		h.images = map[string]*image{}
		if i >= w.Servers {
			h.name, h.role = "w", replicated.Witness
		}
		h.machine, h.release, h.saved = "machine-"+h.name, newRelease, w.first
		if o.Seed%4 == 1 {
			h.release = oldRelease
		}
		w.hosts = append(w.hosts, h)
	}
	w.log.firstVoters()
	w.isolated = map[string]plan.Failover{}
	if w.faulty() {
		for _, name := range siteGuests {
			w.isolated[name] = pick(w,
				[]plan.Failover{"", plan.Auto, plan.Auto, plan.Fenced, plan.Pinned})
		}
	}
	w.chooseDisks()
	w.chooseStandbys()
	w.chooseFaults()
	for _, h := range w.hosts {
		w.after(w.between(0, time.Second), h.powerOn)
	}
	w.every(100*time.Millisecond, w.log.heartbeat)
	w.every(100*time.Millisecond, w.check.regular)
	return w
}

// Run runs the simulation until the cluster has converged after the faults. It returns the first violation, if any.
func (w *World) Run() error {
	if w.Script != nil {
		w.Script(w)
	} else {
		if w.Recovery {
			w.planRecovery()
		}
		w.after(3*time.Second, w.injectFaults)
		w.after(3*time.Second, w.operate)
		if w.TimingChanges {
			w.after(5*time.Second, w.changeTiming)
		}
	}
	w.after(w.Faults, w.heal)
	for len(w.queue) > 0 && w.check.violation == nil && !w.check.done {
		next := w.queue.pop()
		w.now = next.at
		if next.in != nil {
			next.in.run(next.do)
		} else {
			next.do()
		}
	}
	return w.check.violation
}

// after schedules the function do to run once d has passed on the simulator's global clock.
func (w *World) after(d time.Duration, do func()) { w.schedule(d, nil, do) }

// schedule is like after. If in is not nil, do runs in that daemon.
func (w *World) schedule(d time.Duration, in *daemon, do func()) {
	w.count++
	w.queue.push(timer{at: w.now + d, sequence: w.count, do: do, in: in})
}

func (w *World) every(d time.Duration, do func()) {
	var again func()
	again = func() { do(); w.after(d, again) }
	w.after(d, again)
}

func (w *World) logf(host, format string, args ...any) {
	if w.Trace != nil {
		w.Trace(fmt.Sprintf("%9.4f %-2s %s", w.now.Seconds(), host, fmt.Sprintf(format, args...)))
	}
}

// faulty reports whether random faults are currently being injected.
func (w *World) faulty() bool { return !w.faultsEnded && w.Script == nil }

func (w *World) chance(p float64) bool { return w.rng.Float64() < p }

func (w *World) between(from, to time.Duration) time.Duration {
	return from + time.Duration(w.rng.Float64()*float64(to-from))
}

// often returns a random duration that is usually at most short, and occasionally up to long.
func (w *World) often(short, long time.Duration) time.Duration {
	if !w.faultsEnded && w.chance(0.03) {
		return w.between(short, long)
	}
	return w.between(short/10, short)
}

func (w *World) host(name string) *host {
	for _, h := range w.hosts {
		if h.name == name {
			return h
		}
	}
	return nil
}

func pick[T any](w *World, list []T) T { return list[w.rng.IntN(len(list))] }
