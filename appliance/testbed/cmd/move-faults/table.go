package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"bumpless/migrate/migratorapi"
)

// tally holds the totals of the switchovers with one kind of fault.
type tally struct {
	outcomes                                map[string]int
	n, there, here                          int
	stop, blackout                          float64 // maxima in ms
	exceptions, overruns, instances, broken int
	corrupt                                 uint64
}

func (t *tally) add(r Row) {
	if t.outcomes == nil {
		t.outcomes = map[string]int{}
	}
	t.n++
	t.outcomes[r.Outcome]++
	if r.RunsAt == destination {
		t.there++
	} else {
		t.here++
	}
	t.stop, t.blackout, t.instances = max(t.stop, r.stopMs()), max(t.blackout, r.BlackoutMs),
		max(t.instances, r.Instances)
	t.corrupt += r.CorruptPages + r.CorruptBlocks
	for _, c := range []struct {
		is    bool
		count *int
	}{{r.Exception != "", &t.exceptions}, {r.overrun() && r.Exception == "", &t.overruns},
		{len(r.Violations) > 0, &t.broken}} {
		if c.is {
			*c.count++
		}
	}
}

// print writes the summary and returns the number of switchovers that violated a guarantee.
func print(out io.Writer, rows []Row) (broken int) {
	tallies, all, stopped, injected := map[string]*tally{}, &tally{}, 0, 0
	for _, r := range rows {
		name := r.Fault
		if !r.Injected {
			name = plain
		}
		if r.stopMs() > 0 {
			stopped++
			if r.Injected {
				injected++
			}
		}
		if tallies[name] == nil {
			tallies[name] = &tally{}
		}
		tallies[name].add(r)
		all.add(r)
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "fault\tn\toutcomes\tat source/destination\tlongest stop, ms\tlongest blackout, "+
		"ms\tinstances\tcorrupt\toverruns\texceptions\tviolations")
	line := func(name string, t *tally) {
		fmt.Fprintf(w, "%s\t%d\t%s\t%d/%d\t%.0f\t%.0f\t%d\t%d\t%d\t%d\t%d\n",
			name, t.n, t.outcomeList(), t.here, t.there, t.stop, t.blackout, t.instances, t.corrupt,
			t.overruns, t.exceptions, t.broken)
	}
	if t := tallies[plain]; t != nil {
		line(plain, t)
	}
	for _, f := range faults {
		if t := tallies[f.name]; t != nil {
			line(f.name, t)
		}
	}
	line("all", all)
	w.Flush()
	fmt.Fprintf(out, "\n%d switchovers (%d with a fault) and %d moves that ended before the stop: %d overruns, "+
		"%d permitted exceptions, %d corrupt pages and blocks, at most %d instances at a time, %d with violations\n",
		stopped, injected, len(rows)-stopped, all.overruns, all.exceptions, all.corrupt, all.instances, all.broken)
	return all.broken
}

// outcomeList formats the count of each outcome, in a fixed sequence.
func (t *tally) outcomeList() string {
	var parts []string
	for _, o := range []string{string(migratorapi.Moved), string(migratorapi.RolledBack), string(migratorapi.Refused),
		string(migratorapi.Failed), string(migratorapi.InDoubt), noResult} {
		if n := t.outcomes[o]; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, o))
		}
	}
	if len(parts) == 0 {
		parts = []string{"-"}
	}
	return strings.Join(parts, ", ")
}
