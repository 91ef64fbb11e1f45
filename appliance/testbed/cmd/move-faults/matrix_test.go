package main

import (
	"slices"
	"strings"
	"testing"
)

// simulate runs the plan without a real guest. The callback reached decides whether move number n gets as far as the
// phase in which its fault is to be injected.
func simulate(p plan, reached func(n int) bool) (rows []Row) {
	for len(rows) < 10*p.count {
		t, more := p.next(rows)
		if !more {
			break
		}
		rows = append(rows, Row{
			Fault:    t.name(),
			Phase:    string(t.phase),
			Injected: t.fault != nil && reached(len(rows)),
		})
	}
	return rows
}

func injected(rows []Row) (names []string) {
	for _, r := range rows {
		if r.Injected {
			names = append(names, r.Fault+" "+r.Phase)
		}
	}
	return names
}

func TestPlanCoversMatrix(t *testing.T) {
	p := plan{deck: deck(1, false), count: 200, faulted: 1, of: 2}
	rows := simulate(p, func(int) bool { return true })
	names := injected(rows)
	if len(rows) != 200 || len(names) != 100 {
		t.Fatalf("%d switchovers, %d with faults; want 200, 100", len(rows), len(names))
	}
	for _, c := range p.deck {
		if !slices.Contains(names, c.name()+" "+string(c.phase)) {
			t.Errorf("%s in %s was not tried", c.name(), c.phase)
		}
	}
	for i, r := range rows {
		if (r.Fault == plain) != (i%2 == 0) {
			t.Fatalf("switchover %d has fault %s; want every second one with a fault", i+1, r.Fault)
		}
	}
}

func TestAMoveThatEndedBeforeItsStopIsNoSwitchover(t *testing.T) {
	p := plan{deck: deck(1, false), count: 40, faulted: 1, of: 2, stopped: true}
	var rows []Row
	switchovers, faulted := 0, 0
	for len(rows) < 10*p.count {
		trial, more := p.next(rows)
		if !more {
			break
		}
		r := Row{Fault: trial.name(), Phase: string(trial.phase), Injected: trial.fault != nil}
		if !r.Injected || len(rows)%3 > 0 {
			r.QEMUStopMs = 40
			switchovers++
			if r.Injected {
				faulted++
			}
		}
		rows = append(rows, r)
	}
	if switchovers != 40 || faulted != 20 || len(rows) == switchovers {
		t.Errorf("%d switchovers, %d with a fault, in %d moves; want 40 and 20, in more moves",
			switchovers, faulted, len(rows))
	}
}

func TestMissedFaultIsRetried(t *testing.T) {
	rows := simulate(plan{deck: deck(1, false), count: 20, faulted: 1, of: 2}, func(n int) bool { return n%3 > 0 })
	if n := len(injected(rows)); n != 10 {
		t.Errorf("%d faults injected; want 10, however often it takes", n)
	}
	rows = simulate(plan{deck: deck(1, false), count: 20, faulted: 1, of: 2}, func(int) bool { return false })
	if len(injected(rows)) != 0 || len(rows) != 200 {
		t.Fatalf("%d rows, %d with an injected fault; want none", len(rows), len(injected(rows)))
	}
	tried := map[string]bool{}
	for _, r := range rows {
		tried[r.Fault+r.Phase] = true
	}
	if len(tried) < 20 {
		t.Errorf("only %d trials were attempted; an unreachable trial must not block the others", len(tried))
	}
}

func TestQuickPlanCoversAllFaults(t *testing.T) {
	for seed := range uint64(5) {
		p := plan{deck: deck(seed, true), count: quickCount(), faulted: 2, of: 3}
		rows := simulate(p, func(int) bool { return true })
		names := injected(rows)
		for _, f := range faults {
			if !slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(n, f.name+" ") }) {
				t.Errorf("seed %d: %s was not tried", seed, f.name)
			}
		}
		if len(rows) > 25 {
			t.Errorf("seed %d: %d switchovers; quick should have about 20", seed, len(rows))
		}
	}
}

func TestDeckDependsOnSeed(t *testing.T) {
	same := func(a, b trial) bool { return a == b }
	if !slices.EqualFunc(deck(7, false), deck(7, false), same) ||
		slices.EqualFunc(deck(7, false), deck(8, false), same) {
		t.Error("the same seed must give the same sequence, and another seed a different sequence")
	}
}
