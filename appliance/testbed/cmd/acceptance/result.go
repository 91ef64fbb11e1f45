package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/refsite"
)

// Result is the content of demo.json and acceptance.json. The listener on the station bus has measured every figure.
// Fields whose names end in at_s are seconds since the start of the run.
type Result struct {
	Version int  `json:"version"`
	Passed  bool `json:"passed"`
	// Error describes the failure if Passed is false.
	Error    string       `json:"error,omitempty"`
	TookS    float64      `json:"took_s"`
	Steps    []StepResult `json:"steps"`
	Faults   []Fault      `json:"faults"`
	Moves    []Move       `json:"moves"`
	Restarts []Restart    `json:"restarts"`
	// RecordsChecked is the number of signed records that agree with the listener.
	RecordsChecked int `json:"records_checked"`
	// Setup is nil unless the step commission has got a report that has passed.
	Setup *Setup `json:"setup,omitempty"`
}

// Setup is the effort from blank machines to a protected bay with a signed acceptance report.
type Setup struct {
	Commands int     `json:"commands"`
	TookS    float64 `json:"took_s"`
}

func (s Setup) String() string {
	return fmt.Sprintf("From three blank machines to the signed acceptance report: %d commands and %.0f s.",
		s.Commands, s.TookS)
}

// check returns an error if the setup takes more effort than the documentation promises.
func (s Setup) check() error {
	const maxCommands, maxTime = 8, 10 * time.Minute
	if s.Commands > maxCommands || s.TookS > maxTime.Seconds() {
		return fmt.Errorf("the setup has exceeded %d commands or %v", maxCommands, maxTime)
	}
	return nil
}

// StepResult is one step that was run.
type StepResult struct {
	Name   string  `json:"name"`
	Title  string  `json:"title"`
	AtS    float64 `json:"at_s"`
	TookS  float64 `json:"took_s"`
	Passed bool    `json:"passed"`
}

// Fault is one injected fault current.
type Fault struct {
	Step  string  `json:"step"`
	AtS   float64 `json:"at_s"`
	Trips []Trip  `json:"trips"`
	// DuringMoveOf names the guest whose move's blackout overlapped the fault, if any.
	DuringMoveOf string `json:"during_move_of,omitempty"`
}

// Trip is one protection's answer to a fault.
type Trip struct {
	Guest   string  `json:"guest"`
	Host    string  `json:"host"`
	AfterMs float64 `json:"after_ms"` // from the start of the fault
}

// Change is an interruption after which a guest published from another host or another boot.
type Change struct {
	Step  string  `json:"step"`
	AtS   float64 `json:"at_s"` // of the last frame before it
	Guest string  `json:"guest"`
	From  string  `json:"from"`
	To    string  `json:"to"`
}

// Move is a change of host without a boot.
type Move struct {
	Change
	// BlackoutMs is the longest gap between two frames around the switchover, less their usual interval.
	BlackoutMs float64 `json:"blackout_ms"`
	BudgetMs   float64 `json:"budget_ms"`
}

// Restart is a new boot of a guest.
type Restart struct {
	Change
	OutageS float64 `json:"outage_s"` // from the old boot's last frame to the new boot's first
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// result summarizes the run. failed is the error of the step that failed, or nil.
func (s *story) result(failed error) Result {
	c := s.capture()
	r := Result{
		Version: 1, Passed: failed == nil, TookS: s.seconds(c.ended), Steps: s.steps, RecordsChecked: s.records,
		Faults: []Fault{}, Moves: []Move{}, Restarts: []Restart{}, Setup: s.setup,
	}
	if failed != nil {
		r.Error = failed.Error()
	}
	for _, fault := range c.faults {
		f := Fault{Step: s.stepAt(fault.from), AtS: s.seconds(fault.from), Trips: []Trip{}}
		for _, guest := range c.tripped(fault) {
			x, _ := c.trip(guest, fault)
			f.Trips = append(f.Trips, Trip{guest, x.Source, milliseconds(x.At.Sub(fault.from))})
		}
		r.Faults = append(r.Faults, f)
	}
	for _, guest := range refsite.Guests {
		for before, after := range changes(c.reports[guest]) {
			gap := period{before.At, after.At}
			change := Change{s.stepAt(gap.to), s.seconds(gap.from), guest, before.Source, after.Source}
			if before.Report.BootID != after.Report.BootID {
				r.Restarts = append(r.Restarts, Restart{change, gap.length().Seconds()})
				continue
			}
			// The guest may stall again just after it resumes, because its code must be translated again.
			longest := longestGap(c.reports[guest], period{gap.from, gap.to.Add(c.budget)})
			r.Moves = append(r.Moves, Move{change, milliseconds(longest.length() - c.interval), milliseconds(c.budget)})
			for i, fault := range c.faults {
				if fault.from.Before(gap.to) && fault.to.After(gap.from) {
					r.Faults[i].DuringMoveOf = guest
				}
			}
		}
	}
	slices.SortFunc(r.Moves, func(a, b Move) int { return cmp.Compare(a.AtS, b.AtS) })
	slices.SortFunc(r.Restarts, func(a, b Restart) int { return cmp.Compare(a.AtS, b.AtS) })
	return r
}

// changes yields each pair of consecutive reports that differ in their host or their boot.
func changes(seen observer.Sightings) func(yield func(before, after observer.Sighting) bool) {
	return func(yield func(before, after observer.Sighting) bool) {
		for i := 1; i < len(seen); i++ {
			a, b := seen[i-1], seen[i]
			if (a.Source != b.Source || a.Report.BootID != b.Report.BootID) && !yield(a, b) {
				return
			}
		}
	}
}

// stepAt returns the name of the step that was running at time t.
func (s *story) stepAt(t time.Time) (name string) {
	for _, st := range s.steps {
		if st.AtS <= s.seconds(t) {
			name = st.Name
		}
	}
	return name
}

// TripOf returns the trip time of a protection as text.
func (f Fault) TripOf(guest string) string {
	for _, t := range f.Trips {
		if t.Guest == guest {
			return fmt.Sprintf("%.0f ms", t.AfterMs)
		}
	}
	return "-"
}

// Summary returns the number of faults and trips as a sentence.
func (r Result) Summary() string {
	missed, inMoves := 0, 0
	for _, f := range r.Faults {
		if len(f.Trips) == 0 {
			missed++
		}
		if f.DuringMoveOf != "" {
			inMoves++
		}
	}
	return fmt.Sprintf("%d faults were injected, %d of them during the blackout of a move. Faults without a trip: %d.",
		len(r.Faults), inMoves, missed)
}

func (r Result) print(out io.Writer) {
	fmt.Fprintf(out, "\n== What the listener on the station bus measured in %.0f s\n\n", r.TookS)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "FAULT AT\tSTEP\tMAIN1 TRIPPED\tMAIN2 TRIPPED\tDURING THE MOVE OF")
	for _, f := range r.Faults {
		fmt.Fprintf(w, "%.1f s\t%s\t%s\t%s\t%s\n", f.AtS, f.Step, f.TripOf(refsite.Main1), f.TripOf(refsite.Main2),
			cmp.Or(f.DuringMoveOf, "-"))
	}
	fmt.Fprintln(w, "\nMOVE AT\tSTEP\tGUEST\tTO\tBLACKOUT\tBUDGET")
	for _, m := range r.Moves {
		fmt.Fprintf(w, "%.1f s\t%s\t%s\t%s\t%.0f ms\t%.0f ms\n", m.AtS, m.Step, m.Guest, m.To, m.BlackoutMs, m.BudgetMs)
	}
	fmt.Fprintln(w, "\nRESTART AT\tSTEP\tGUEST\tON\tOUTAGE")
	for _, x := range r.Restarts {
		fmt.Fprintf(w, "%.1f s\t%s\t%s\t%s\t%.1f s\n", x.AtS, x.Step, x.Guest, x.To, x.OutageS)
	}
	w.Flush()
	fmt.Fprintf(out, "\n%s\n", r.Summary())
	if r.Setup != nil {
		fmt.Fprintln(out, r.Setup)
	}
}

func (r Result) writeJSON(path string) error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(b, '\n'), 0o644)
}
