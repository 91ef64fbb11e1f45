// Command standby measures warm standbys on a site with real daemons and one real guest. It has three parts:
//
//	idle        what the standby of an idle protection guest costs (idle.go)
//	move        for each guest size, a move without a standby and an evacuation from a warm standby (sizes.go)
//	multifd     for each guest size, QEMU's own migration of the same guest
//
// It writes standby.json and standby.svg, prints a table, and exits with status 1 if a goal is missed (goals.go).
//
// With -faults, it moves the guest from a warm standby many times instead, and injects a fault into every second move
// (faults.go).
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/rows"
)

type options struct {
	*testbed.Tool
	sizes    string
	minutes  float64
	only     *regexp.Regexp
	faults   int
	seed     uint64
	budgetMs int
	noDisk   bool
	noSV     bool
}

func main() {
	testbed.Enter()
	o := options{Tool: testbed.NewTool("out/standby", "the results and the daemons' logs")}
	flag.StringVar(&o.sizes, "sizes", "1024,4096,8192", "guest sizes in MiB, separated by commas")
	flag.Float64Var(&o.minutes, "minutes", 60, "how long the idle guest keeps its standby")
	only := flag.String("only", "", "`regexp` that selects parts (idle, move, multifd), or faults (PHASE/FAULT)")
	flag.IntVar(&o.faults, "faults", 0, "instead of measuring, run this many moves, half of them with a fault")
	flag.Uint64Var(&o.seed, "seed", 1, "random seed for the sequence of faults")
	flag.IntVar(&o.budgetMs, "budget", 300, "the guest's downtime budget in ms")
	flag.BoolVar(&o.noDisk, "no-disk", false, "in the part move, give the guest no disk, like multifd's guest")
	flag.BoolVar(&o.noSV, "no-samples", false, "in the part idle, send no Sampled Values, which saves half a core")
	flag.Parse()
	o.Main("standby", func(ctx context.Context, dir string) (err error) {
		if o.only, err = regexp.Compile(*only); err != nil {
			return fmt.Errorf("-only: %w", err)
		}
		if err := os.MkdirAll(o.Out, 0o755); err != nil {
			return err
		}
		if o.faults > 0 {
			return campaign(ctx, o, dir)
		}
		return bench(ctx, o, dir)
	})
}

// Results is the content of standby.json. A part that has not run is null.
type Results struct {
	Sizes []Size `json:"sizes"`
	Idle  *Idle  `json:"idle"`
}

func parseSizes(list string) (sizes []Size, err error) {
	for word := range strings.SplitSeq(list, ",") {
		mib, err := strconv.Atoi(word)
		if err != nil || mib < 256 || mib > 1<<20 {
			return nil, fmt.Errorf("-sizes: %q is not a number of MiB from 256 to %d", word, 1<<20)
		}
		sizes = append(sizes, Size{MiB: mib})
	}
	return sizes, nil
}

// bench runs the selected parts. A part that fails does not keep the others from running.
func bench(ctx context.Context, o options, dir string) (err error) {
	var r Results
	if r.Sizes, err = parseSizes(o.sizes); err != nil {
		return err
	}
	var errs []error
	run := func(part string, mib int, measure func(ctx context.Context, dir string) error) {
		if !o.only.MatchString(part) || ctx.Err() != nil {
			return
		}
		logf("== %s, %d MiB", part, mib)
		err := withMemory(ctx, mib, func(ctx context.Context) error {
			return measure(ctx, filepath.Join(dir, fmt.Sprint(part, mib)))
		})
		if err != nil {
			logf("FAILED: %v", err)
			errs = append(errs, fmt.Errorf("%s, %d MiB: %w", part, mib, err))
		}
		errs = append(errs, r.write(o.Out))
	}
	for i := range r.Sizes {
		z := &r.Sizes[i]
		run("move", z.MiB, func(ctx context.Context, dir string) error { return z.measureMoves(ctx, o, dir) })
		run("multifd", z.MiB, func(ctx context.Context, dir string) error { return z.measureMultifd(ctx, o, dir) })
	}
	run("idle", idleMiB, func(ctx context.Context, dir string) (err error) {
		r.Idle, err = measureIdle(ctx, o, dir)
		return err
	})
	if len(errs) == 0 {
		return errors.Join(ctx.Err(), errors.New("no part has run: -only selects among idle, move and multifd"))
	}
	r.print(os.Stdout)
	fmt.Printf("\nThe figures are in %s, the chart in standby.svg.\n", filepath.Join(o.Out, "standby.json"))
	for _, g := range r.goals() {
		if !g.met {
			errs = append(errs, errors.New("missed: "+g.text))
		}
	}
	return errors.Join(append(errs, ctx.Err())...)
}

func (r Results) write(out string) error {
	b, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	return errors.Join(rows.Replace(filepath.Join(out, "standby.json"), append(b, '\n')),
		rows.Replace(filepath.Join(out, "standby.svg"), []byte(r.chart())))
}

var started = time.Now()

// logf prints a line with the time since the start.
func logf(format string, args ...any) {
	fmt.Printf("%5.0f s  %s\n", time.Since(started).Seconds(), fmt.Sprintf(format, args...))
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
