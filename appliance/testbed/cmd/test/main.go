// Command test runs the parts of `make test`, `make test-long` and `make bench`. It continues after a part that
// fails, and ends with a summary. The parts are listed in parts.go. After each part it updates the report
// out/TIER.md, from which -resume continues an interrupted run.
//
// Each test that `make check` skips belongs to the first part that matches it. The part "other" takes the rest, so
// no test is left out.
package main

import (
	"context"
	"errors"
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
	resume := flag.Bool("resume", false, "skip the parts that have passed on this commit")
	flag.Parse()
	if *list {
		printParts(os.Stdout)
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, tier(*name), *only, *resume); err != nil {
		fmt.Fprintf(os.Stderr, "make %s: %v\n", *name, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, t tier, only string, resume bool) error {
	chosen, err := choose(t, only)
	if err != nil {
		return err
	}
	tests, err := findTests(repo.Root())
	if err != nil {
		return err
	}
	r, err := openReport(repo.Path("out"), t, sourceVersion(repo.Root()))
	if err != nil {
		return err
	}
	results, err := runParts(ctx, chosen, assign(tests), r, resume)
	defer fmt.Printf("The report is out/%s.md.\n", t)
	return errors.Join(summarize(os.Stdout, results), err)
}

// choose returns the groups of tests (parts) that a make target must run: those named in only, or all that are not
// optional if only is empty.
func choose(t tier, only string) ([]part, error) {
	var chosen []part
	var known []string
	wanted := strings.FieldsFunc(only, func(r rune) bool { return r == ',' })
	for _, p := range shardsOf(t) {
		if p.shards > 1 && p.shard == 0 {
			known = append(known, p.group)
		}
		known = append(known, p.name)
		if slices.Contains(wanted, p.name) || slices.Contains(wanted, p.group) || len(wanted) == 0 && !p.optional {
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

// summarize prints one result line for each group of tests. It returns an error that names the groups that failed.
func summarize(out io.Writer, results []result) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nPART\tTIME\tRESULT")
	var failed []string
	for _, r := range results {
		if r.Error != "" {
			failed = append(failed, r.Name)
		}
		fmt.Fprintf(w, "%s\t%v\t%s\n", r.Name, r.Took.Round(time.Second), r.outcome())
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
				if p.shards > 1 {
					p.name += fmt.Sprintf("[-1..%d]", p.shards)
				}
				fmt.Fprintf(out, "  %-22s %s %s\n", p.name, map[bool]string{true: "*", false: " "}[p.optional], p.about)
			}
		}
	}
	fmt.Fprintln(out, "\n* runs only if ONLY names it")
}
