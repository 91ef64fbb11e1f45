package main

import (
	"math/rand/v2"

	"bumpless/migrate/migratorapi"
)

// fault is a failure that can be injected into a move.
type fault struct {
	name   string
	phases []migratorapi.Phase // the phases in which to inject the fault
	// relayed is true if the migration's connections must go through the test's TCP proxies, which inject this fault.
	relayed bool
	inject  func(s *switchover) error
}

// The phases of a move, in sequence.
var (
	allPhases = []migratorapi.Phase{migratorapi.Streaming, migratorapi.AskingStop, migratorapi.Stopped,
		migratorapi.Draining, migratorapi.Loading, migratorapi.AtReady, migratorapi.Committed, migratorapi.Running}
	beforeItRuns = allPhases[:len(allPhases)-1]
)

// faults lists all faults that this program injects into moves. It omits the death of the destination QEMU after the
// guest has resumed there, because that is a host failure, not a move failure.
var faults = []fault{
	{"link-stalled", allPhases, false, (*switchover).stallLink},
	{"link-cut", allPhases, false, (*switchover).cutLink},
	{"link-slowed", allPhases, false, (*switchover).slowLink},
	{"connections-reset", allPhases, true, (*switchover).resetConnections},
	{"connection-delayed", allPhases, true, (*switchover).delayOneConnection},
	{"destination-qemu-killed", beforeItRuns, false, (*switchover).killDestination},
	{"destination-memory-exhausted", beforeItRuns, false, (*switchover).exhaustMemory},
	{"source-migrator-killed", allPhases, false, (*switchover).killSourceMigrator},
	{"source-migrator-frozen", allPhases, false, (*switchover).freezeSourceMigrator},
	{"destination-migrator-killed", allPhases, false, (*switchover).killDestinationMigrator},
	{"destination-migrator-frozen", allPhases, false, (*switchover).freezeDestinationMigrator},
	{"cont-refused", []migratorapi.Phase{migratorapi.Committed}, false, (*switchover).takeDisk},
	{"ready-lost", []migratorapi.Phase{migratorapi.AtReady}, true, (*switchover).dropBackward},
	{"commit-lost", []migratorapi.Phase{migratorapi.Committed}, true, (*switchover).dropForward},
	{"running-lost", []migratorapi.Phase{migratorapi.Running}, true, (*switchover).dropBackward},
}

// linkFaultPrefix starts the names of the faults that affect the network between the hosts, including the daemons'
// connection.
const linkFaultPrefix = "link-"

// trial is one planned move: the fault to inject, and the phase of the move in which to inject it. A nil fault means an
// undisturbed move.
type trial struct {
	fault *fault
	phase migratorapi.Phase
}

func (t trial) name() string {
	if t.fault == nil {
		return plain
	}
	return t.fault.name
}

// plain is the fault name of a switchover without a fault.
const plain = "none"

// deck returns all combinations of a fault and a phase of the move, shuffled by the seed. If quick is true, it picks
// one phase per fault.
func deck(seed uint64, quick bool) (all []trial) {
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range faults {
		f := &faults[i]
		phases := f.phases
		if quick {
			phases = []migratorapi.Phase{phases[random.IntN(len(phases))]}
		}
		for _, p := range phases {
			all = append(all, trial{f, p})
		}
	}
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// plan decides which fault to inject into the next move, based on the results so far.
type plan struct {
	deck    []trial
	count   int // number of switchovers to run
	faulted int // the fraction faulted/of is the share of moves that must have an injected fault
	of      int
	// If stopped is true, a move counts only if it got as far as stopping the guest.
	stopped bool
}

// A move can end before the phase in which its fault was to be injected. That fault is then tried again. After
// missesPerTry such misses it counts as tried once, so that it cannot block the other faults forever.
const missesPerTry = 3

// next returns the trial that follows the given rows, or false if the plan is complete.
func (p plan) next(rows []Row) (trial, bool) {
	type tries struct{ injected, missed int }
	done := map[string]tries{}
	count, injected := 0, 0
	for _, r := range rows {
		t := done[r.Fault+" "+r.Phase]
		counts := !p.stopped || r.stopMs() > 0
		if counts {
			count++
		}
		if r.Injected {
			t.injected++
			if counts {
				injected++
			}
		} else {
			t.missed++
		}
		done[r.Fault+" "+r.Phase] = t
	}
	if count >= p.count && injected >= p.count*p.faulted/p.of {
		return trial{}, false
	}
	if injected >= (count+1)*p.faulted/p.of && count < p.count {
		return trial{}, true
	}
	best, least := trial{}, -1
	for _, t := range p.deck {
		d := done[t.name()+" "+string(t.phase)]
		if score := d.injected + d.missed/missesPerTry; least < 0 || score < least {
			best, least = t, score
		}
	}
	return best, true
}

// pausedSide returns which migrator must pause in the trial's phase so that the fault hits it there: "source",
// "destination", or "" if no pause is needed.
func (t trial) pausedSide() string {
	if t.fault == nil {
		return ""
	}
	switch t.phase {
	case migratorapi.Streaming, migratorapi.AskingStop:
		return "" // no pause needed: Streaming is long, and in AskingStop the source waits for its daemon
	case migratorapi.Loading, migratorapi.Running:
		return destination
	case migratorapi.AtReady:
		if t.fault.name == "ready-lost" {
			return destination // before it sends READY
		}
	case migratorapi.Committed:
		switch t.fault.name {
		case "destination-qemu-killed", "destination-memory-exhausted", "destination-migrator-killed",
			"destination-migrator-frozen", "cont-refused":
			return destination // pause after the destination has received COMMIT, before it resumes the guest
		}
	}
	return source // in phase Committed, it pauses between writing the commit marker file and sending COMMIT
}

const (
	source      = "source"
	destination = "destination"
)
