// Command test runs the parts of `make test`, `make test-long` and `make bench`. It continues after a part that
// fails, and ends with a summary. The parts are listed in parts.go.
//
// Each test that `make check` skips belongs to the first part that matches it. The part "other" takes the rest, so
// no test is left out.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"bumpless/appliance/testbed/repo"
)

func main() {
	name := flag.String("tier", string(short), "test, test-long or bench")
	only := flag.String("only", "", "names of parts, separated by commas; default: the tier's regular parts")
	list := flag.Bool("list", false, "print the parts of all tiers")
	flag.Parse()
	if *list {
		printParts(os.Stdout)
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, tier(*name), *only); err != nil {
		fmt.Fprintf(os.Stderr, "make %s: %v\n", *name, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, t tier, only string) error {
	chosen, err := choose(t, only)
	if err != nil {
		return err
	}
	tests, err := findTests(repo.Root())
	if err != nil {
		return err
	}
	return summarize(os.Stdout, runParts(ctx, chosen, assign(tests)))
}

// choose returns the groups of tests (parts) that a make target must run: those named in only, or all that are not
// optional if only is empty.
func choose(t tier, only string) ([]part, error) {
	var chosen []part
	var known []string
	wanted := strings.FieldsFunc(only, func(r rune) bool { return r == ',' })
	for _, p := range parts {
		if p.tier != t {
			continue
		}
		known = append(known, p.name)
		if slices.Contains(wanted, p.name) || len(wanted) == 0 && !p.optional {
			chosen = append(chosen, p)
		}
	}
	if len(known) == 0 {
		return nil, fmt.Errorf("unknown tier %q", t)
	}
	for _, name := range wanted {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("unknown part %q; ONLY takes %s", name, strings.Join(known, ", "))
		}
	}
	return chosen, nil
}

// result is the outcome of running one group of tests or one script.
type result struct {
	name string
	took time.Duration
	err  error
}

// summarize prints one result line for each group of tests. It returns an error that names the groups that failed.
func summarize(out io.Writer, results []result) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nPART\tTIME\tRESULT")
	var failed []string
	for _, r := range results {
		outcome := "ok"
		if r.err != nil {
			outcome = "FAILED: " + r.err.Error()
			failed = append(failed, r.name)
		}
		fmt.Fprintf(w, "%s\t%v\t%s\n", r.name, r.took.Round(time.Second), outcome)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if len(failed) > 0 {
		return fmt.Errorf("failed; repeat with ONLY=%s", strings.Join(failed, ","))
	}
	return nil
}

func printParts(out io.Writer) {
	for _, t := range []tier{short, long, bench} {
		fmt.Fprintf(out, "\nmake %s ONLY=PART,...\n", t)
		for _, p := range parts {
			if p.tier == t {
				fmt.Fprintf(out, "  %-15s %s %s\n", p.name, map[bool]string{true: "*", false: " "}[p.optional], p.about)
			}
		}
	}
	fmt.Fprintln(out, "\n* runs only if ONLY names it")
}
