// Command acceptance operates the reference site (see package refsite) through a list of steps, and evaluates each step
// by what an independent listener records on the station bus. With -demo it runs the shorter list of `make demo`.
//
// It writes NAME.json (see Result), NAME.html, the verified records and the hosts' logs, where NAME is demo or
// acceptance. It exits with status 0 only if every step has passed.
//
// To add a step, write a method of story and add it to the list in steps.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/emulator"
	"bumpless/appliance/testbed/refsite"
	"bumpless/appliance/testbed/station"
)

// options holds the command's flags.
type options struct {
	*testbed.Tool
	demo       bool
	only       string
	image      string
	next       string
	budget     time.Duration
	pause      time.Duration
	slowdown   int
	screenshot string
	webPort    net.Listener // outside the test bed
}

func main() {
	if len(os.Args) == 2 && os.Args[1] == floodCommand {
		flood()
		return
	}
	var o options
	o.Tool = testbed.NewTool("out", "the results")
	flag.BoolVar(&o.demo, "demo", false, "run only the steps of the demo")
	flag.StringVar(&o.only, "only", "", "comma-separated `names` of the steps to run; see -list")
	flag.StringVar(&o.image, "image", "", "boot the hosts from this appliance image `file`")
	flag.StringVar(&o.next, "next", "out/bumpless-next",
		"`file` of the release to update to: a bumpless program, or with -image a bundle")
	// An emulated guest needs up to 400 ms after a move until QEMU has translated its code again.
	flag.DurationVar(&o.budget, "budget", 800*time.Millisecond, "downtime budget of each guest")
	flag.IntVar(&o.slowdown, "slowdown", 10, "with -image, slow the site's clock by this `factor`")
	flag.DurationVar(&o.pause, "pause", 0, "after a failed step, keep the site running for this `time`, for inspection")
	flag.StringVar(&o.screenshot, "screenshot", "", "save a picture of the web page to this PNG `file` in the step cable")
	list := flag.Bool("list", false, "list the steps")
	flag.Parse()
	if *list {
		listSteps(os.Stdout)
		return
	}
	ports, err := testbed.EnterWithPorts(1)
	// On a busy disk, one fsync can take longer than an election. Emulated machines do not flush their disks.
	// Commissioning needs real disks, because it rejects a host that would lose its state.
	commissions := !o.demo && o.only == "" || slices.Contains(strings.Split(o.only, ","), "commission")
	if err == nil && o.image == "" && !commissions {
		err = testbed.UseTmpfs()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	o.webPort = ports[0]
	go testbed.Forward(o.webPort, refsite.Management(refsite.Witness)+":"+station.WebPort)
	o.Main(o.name()+" failed", func(ctx context.Context, dir string) error { return run(ctx, o, dir) })
}

// name returns the base name of the result files.
func (o options) name() string {
	if o.demo {
		return "demo"
	}
	return "acceptance"
}

func run(ctx context.Context, o options, dir string) (err error) {
	selected, omitted, err := selectSteps(o.only, o.demo, o.image != "")
	if err != nil {
		return err
	}
	if o.next, err = filepath.Abs(o.next); err != nil {
		return err
	}
	var siteClock emulator.Clock
	if o.image != "" {
		siteClock = emulator.Clock{Start: time.Now(), Slowdown: o.slowdown}
		fmt.Printf("The emulated machines' clocks run %d times slower than real time. All times below are theirs.\n",
			o.slowdown)
	}
	site, err := refsite.New(refsite.Options{
		Dir: dir, Binary: o.Binary, Cache: o.Cache, Image: o.image, Clock: siteClock, Budget: o.budget,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, site.Close()) }()

	s := newStory(ctx, site, o, os.Stdout)
	site.Logf = s.logf
	failed := s.runSteps(selected)
	if failed != nil && o.pause > 0 {
		s.logf("%v; the site keeps running for %v or until Ctrl-C; its files are in %s",
			failed, o.pause, dir)
		clock.Pause(ctx, o.pause)
	}
	result := s.result(failed)
	base := filepath.Join(o.Out, o.name())
	err = errors.Join(result.writeJSON(base+".json"), s.writePage(base+".html", result), s.saveLogs(base))
	if err != nil {
		return errors.Join(failed, err)
	}
	result.print(os.Stdout)
	for _, st := range omitted {
		fmt.Printf("Step %s was not run on the image: %s.\n", st.name, st.notOnImage)
	}
	if failed != nil {
		return fmt.Errorf("%w\nThe timeline is in %s.html, and the hosts' logs are in %[2]s-HOST.log", failed, base)
	}
	fmt.Printf("\nAll %d steps passed. The timeline is in %s.html, the figures are in %[2]s.json,\n"+
		"and the signed records are in %[2]s-records.html.\n", len(selected), base)
	return nil
}

// saveLogs copies each host's log to BASE-HOST.log.
func (s *story) saveLogs(base string) error {
	var errs []error
	for _, host := range refsite.Hosts {
		log, err := os.ReadFile(s.site.Log(host))
		if err == nil {
			err = os.WriteFile(base+"-"+host+".log", log, 0o644)
		}
		if !errors.Is(err, os.ErrNotExist) { // the host may never have started
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
