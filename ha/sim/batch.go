package sim

import (
	"cmp"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Batch is a number of seeds in a row, played on all CPUs.
type Batch struct {
	First, Seeds uint64
	// Stop ends the batch at the first violation.
	Stop bool
	// Progress, when not nil, is called after each seed, by one goroutine at a time.
	Progress func(Result)
}

// Result of a batch.
type Result struct {
	First      uint64      `json:"first"`
	Played     uint64      `json:"played"`
	Violations []Violation `json:"violations"` // at most maxViolations, by seed
	Seconds    float64     `json:"seconds"`
	CPUSeconds float64     `json:"cpu_seconds"` // of the whole process, all CPUs
	Stats      Stats       `json:"stats"`
}

// Violation of a promise.
type Violation struct {
	Seed uint64 `json:"seed"`
	What string `json:"what"`
}

// maxViolations ends a batch: a fault that shows so often needs no more seeds.
const maxViolations = 20

// Play plays the batch to its end.
func (b Batch) Play() Result {
	r := Result{First: b.First}
	start, cpu := time.Now(), cpuTime()
	next, last := b.First, b.First+b.Seeds-1
	var mu sync.Mutex
	take := func() (seed uint64, ok bool) {
		mu.Lock()
		defer mu.Unlock()
		enough := len(r.Violations) >= maxViolations || b.Stop && len(r.Violations) > 0
		next++
		return next - 1, next-1 <= last && !enough
	}
	put := func(seed uint64, s Stats, err error) {
		mu.Lock()
		defer mu.Unlock()
		r.Played++
		r.Stats.add(s)
		if err != nil {
			r.Violations = append(r.Violations, Violation{seed, err.Error()})
		}
		r.Seconds, r.CPUSeconds = time.Since(start).Seconds(), (cpuTime() - cpu).Seconds()
		if b.Progress != nil {
			b.Progress(r)
		}
	}
	var wait sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wait.Go(func() {
			for seed, ok := take(); ok; seed, ok = take() {
				w := New(ForSeed(seed))
				err := w.Run()
				put(seed, w.Stats, err)
			}
		})
	}
	wait.Wait()
	slices.SortFunc(r.Violations, func(a, b Violation) int { return cmp.Compare(a.Seed, b.Seed) })
	return r
}

// cpuTime that this process has used.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0 // it is shown only
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// Stats counts what a run really did, so that a test can tell that the faults
// came and that the cluster worked between them.
type Stats struct {
	Steps, Starts, Faults, Elections            int
	Moves, RolledBack, Refused, Failed, InDoubt int
	SecondCommits                               int // guests let run by the daemons after COMMIT
	Takeovers, Resets                           int
	// NeededStops and NeedlessStops: guests that ran well and were stopped for a lost
	// lease, and that were, or were not, declared stopped by the others.
	NeededStops, NeedlessStops    int
	RanIsolated                   int // guests that ran on long after their host's lease
	Relayed                       int // leases that came through another host
	LostLogs, Joined, Spares      int
	ShutDowns, Removed            int // guests that shut themselves down, and that left the site
	Pauses                        int // by order
	Evacuations, Restores         int // moves that a host's health led to
	TimingChanges, TimingsSettled int
	LaggingWatchdogs              int // pets under a lease with a longer timeout than the lease asks for
	Drills, Slept                 int // and hosts that were switched off to save power
}

func (s *Stats) add(o Stats) {
	sum, more := reflect.ValueOf(s).Elem(), reflect.ValueOf(o)
	for i := range more.NumField() {
		sum.Field(i).SetInt(sum.Field(i).Int() + more.Field(i).Int())
	}
}

// Lines are the counts with their names.
func (s Stats) Lines() (list []string) {
	v := reflect.ValueOf(s)
	for i := range v.NumField() {
		list = append(list, fmt.Sprintf("%12d %s", v.Field(i).Int(), v.Type().Field(i).Name))
	}
	return list
}

// Missing names what never happened.
func (s Stats) Missing() (list []string) {
	v := reflect.ValueOf(s)
	for i := range v.NumField() {
		if v.Field(i).Int() == 0 {
			list = append(list, v.Type().Field(i).Name)
		}
	}
	return list
}
