// Command play runs simulator seeds on all CPUs. If a seed violates an invariant, it prints the command that replays
// that seed and exits with status 1. Too many needless stops fail the run as well.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"bumpless/ha/sim"
)

// collectAt is the GOGC value. It is high because a run allocates a lot and retains little.
const collectAt = 800

func main() {
	first := flag.Uint64("first", 1, "first seed")
	seeds := flag.Uint64("seeds", 400, "number of seeds")
	transcript := flag.Uint64("transcript", 0, "run only this seed and print its transcript")
	stop := flag.Bool("stop", false, "stop at the first violation")
	asJSON := flag.Bool("json", false, "print the result as JSON")
	flag.Parse()
	debug.SetGCPercent(collectAt)
	if *transcript != 0 {
		os.Exit(playOne(*transcript))
	}
	batch := sim.Batch{First: *first, Seeds: *seeds, Stop: *stop}
	if !*asJSON {
		batch.Progress = printer(*seeds)
	}
	r := batch.Play()
	if *asJSON {
		if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
			fmt.Fprintln(os.Stderr, "play:", err)
			os.Exit(2)
		}
	} else {
		printResult(r)
	}
	err := r.Stats.CheckStops()
	if err != nil {
		fmt.Fprintln(os.Stderr, "play:", err)
	}
	if err != nil || len(r.Violations) > 0 {
		os.Exit(1)
	}
}

func playOne(seed uint64) int {
	o := sim.ForSeed(seed)
	o.Trace = func(line string) { fmt.Println(line) }
	w := sim.New(o)
	err := w.Run()
	fmt.Printf("%d servers, %+v\n%s\n", w.Servers, w.Timing, strings.Join(w.Stats.Lines(), "\n"))
	if err != nil {
		fmt.Println("VIOLATION", err)
		return 1
	}
	return 0
}

// printer returns a progress callback that prints each violation immediately and the progress at most every 5 s.
func printer(all uint64) func(sim.Result) {
	lastPrint, shown := time.Now(), 0
	return func(r sim.Result) {
		for ; shown < len(r.Violations); shown++ {
			fmt.Fprintf(os.Stderr, "seed %d: %s\n", r.Violations[shown].Seed, r.Violations[shown].What)
		}
		if time.Since(lastPrint) < 5*time.Second {
			return
		}
		lastPrint = time.Now()
		fmt.Fprintf(os.Stderr, "%d of %d seeds, %d violations, %.0f seeds/s\n",
			r.Played, all, len(r.Violations), float64(r.Played)/r.Seconds)
	}
}

func printResult(r sim.Result) {
	for _, v := range r.Violations {
		fmt.Printf("seed %d: %s\n    play it again: make sim SEED=%d TRANSCRIPT=1\n", v.Seed, v.What, v.Seed)
	}
	fmt.Println(strings.Join(r.Stats.Lines(), "\n"))
	fmt.Printf("%d seeds from %d on, %d violations, %.0f s (%.0f s of CPU)\n",
		r.Played, r.First, len(r.Violations), r.Seconds, r.CPUSeconds)
}
