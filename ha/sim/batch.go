package sim

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Batch is a range of consecutive seeds that are simulated in parallel on all CPUs.
type Batch struct {
	First, Seeds uint64
	// Stop ends the batch at the first violation.
	Stop bool
	// Progress, when not nil, is called after each seed, by one goroutine at a time.
	Progress func(Result)
}

// Result summarizes the runs of a Batch.
type Result struct {
	First      uint64      `json:"first"`
	Played     uint64      `json:"played"`
	Violations []Violation `json:"violations"` // at most maxViolations, sorted by seed
	Seconds    float64     `json:"seconds"`
	CPUSeconds float64     `json:"cpu_seconds"` // CPU time of the entire process
	Stats      Stats       `json:"stats"`
}

// Violation is an invariant that the run with a given seed has broken.
type Violation struct {
	Seed uint64 `json:"seed"`
	What string `json:"what"`
}

// maxViolations is the number of violations that ends a batch. A bug that appears so often needs no more seeds.
const maxViolations = 20

// Play runs the batch and returns its result.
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
				err := w.runCatchingPanic()
				put(seed, w.Stats, err)
			}
		})
	}
	wait.Wait()
	slices.SortFunc(r.Violations, func(a, b Violation) int { return cmp.Compare(a.Seed, b.Seed) })
	return r
}

// runCatchingPanic is like Run, but returns a panic as a violation, so that a batch names the seed and goes on.
func (w *World) runCatchingPanic() (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("at %.4f s: panic: %v", w.now.Seconds(), p)
		}
	}()
	return w.Run()
}

// cpuTime returns the CPU time that this process has used.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0 // the value is only displayed
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// Stats counts what happened in a run, so that a test can check that faults occurred and that the cluster made
// progress between them.
type Stats struct {
	Steps, Starts, Faults, Elections            int
	Moves, RolledBack, Refused, Failed, InDoubt int
	Cancelled, CancelledTooLate                 int // cancelled moves, and moves that succeeded although they were cancelled
	WarmMoves                                   int // guests that have moved from a standby
	// guests that a daemon resumed after a move's COMMIT message was resent
	SecondCommits              int
	HolderKills, DaemonsKilled int // instances and daemons that a watchdog holder process killed
	// watchdog holder processes that a daemon killed because they did not respond
	HoldersReplaced   int
	Failovers, Resets int
	// NeededStops and NeedlessStops count healthy guests that were stopped because of a lost lease. A stop was needed
	// if the leader also declared the instance stopped.
	NeededStops, NeedlessStops  int
	RanIsolated                 int // guests that kept running long after their lease expired
	RestartedAlone, BootedAlone int // starts without a quorum, after a crash and after a reboot
	// the number of times that a host found that it was no longer permitted to start a guest without a quorum
	Rivals int
	// FalseReadings and FalseConfirmations count the wrong reports "off" that the leader had to reject. Disowned counts
	// the instances that ran on after a wrong confirmation which the leader had to accept.
	FalseReadings, FalseConfirmations, Disowned int
	Relayed                                     int // leases that were relayed by another host
	LostLogs, Joined, Spares                    int
	ShutDowns, Removed                          int // guests that shut down gracefully, and removed guests
	HangRestarts, PanicRestarts                 int // instances that were killed because they had failed
	Evacuations, Restores                       int // moves caused by a host's health
	Replaced                                    int // machines that `host token --replace` retired
	Recoveries, LogsGivenUp                     int
	RanUnderOldLog                              int // samples in which a guest ran twice because of a superseded log
	// how often a redundant pair was placed on one host, and how often it was moved apart
	Shares, Separations int
	// PredictedRestarts and PredictedOutages count the answers of plan.IfLost that were compared with a real loss.
	PredictedRestarts, PredictedOutages int
	TimingChanges, TimingsSettled       int
	LaggingWatchdogs                    int // watchdog pets with a longer timeout than the current lease asks for
	Drills, Slept                       int // drills, and hosts that were switched off to save power
	// Writes counts acknowledged writes. UnreportedWrites counts the times that a host began to write without a replica
	// that the cluster state showed as in sync.
	Writes, UnreportedWrites               int
	Takeovers, DiskMoves                   int // starts on a replica, and completed moves of local disks
	DamagedImages, RefusedImages, SetAside int
	ReplicasUsed, DisksAdopted             int // accepted commands that give up data
}

// maxNeedlessStops is the limit of Stats.NeedlessStops for each needed stop. Most needless stops are forced: the site
// had no quorum, or the host came back between the end of its grace period and the end of the failover delay.
const maxNeedlessStops = 6

// CheckStops returns an error if healthy guests were stopped without need too often. It allows three standard
// deviations for chance, which matters in a small batch.
func (s Stats) CheckStops() error {
	needed := float64(s.NeededStops + 1)
	// A fault stops about two guests at once, which doubles the variance.
	if limit := int(maxNeedlessStops * (needed + 3*math.Sqrt(2*needed))); s.NeedlessStops > limit {
		return fmt.Errorf("%d needless stops and %d needed ones; want at most %d", s.NeedlessStops, s.NeededStops, limit)
	}
	return nil
}

func (s *Stats) add(o Stats) {
	sum, more := reflect.ValueOf(s).Elem(), reflect.ValueOf(o)
	for i := range more.NumField() {
		sum.Field(i).SetInt(sum.Field(i).Int() + more.Field(i).Int())
	}
}

// Lines returns one line for each counter, with its value and name.
func (s Stats) Lines() (list []string) {
	v := reflect.ValueOf(s)
	for i := range v.NumField() {
		list = append(list, fmt.Sprintf("%12d %s", v.Field(i).Int(), v.Type().Field(i).Name))
	}
	return list
}

// Missing returns the names of the counters that are zero.
func (s Stats) Missing() (list []string) {
	v := reflect.ValueOf(s)
	for i := range v.NumField() {
		if v.Field(i).Int() == 0 {
			list = append(list, v.Type().Field(i).Name)
		}
	}
	return list
}
