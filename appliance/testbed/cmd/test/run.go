package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"bumpless/appliance/testbed/repo"
)

// runParts builds and runs the groups of tests one after the other, so that neither the compiler nor another group
// takes CPU time from a running test cluster. It adds each result to the report. With resume, it skips the parts that
// have passed. An interrupted part has no result.
func runParts(
	ctx context.Context, chosen []part, assigned map[string][]test, r *report, resume bool,
) ([]result, error) {
	var results []result
	for _, p := range chosen {
		if resume && r.passed(p) {
			fmt.Printf("=== %s has already passed on %s\n", p.name, r.commit)
			results = append(results, r.results[p.name])
			continue
		}
		fmt.Printf("=== %s: %s\n", p.name, p.about)
		tests := p.testsOf(assigned)
		err := p.prepare(ctx, tests)
		x := result{Name: p.name, Commit: r.commit, Began: time.Now(), Variables: p.variables()}
		if err == nil {
			err = p.run(ctx, tests)
		}
		if ctx.Err() != nil {
			return results, errors.New("interrupted; continue with RESUME=1")
		}
		x.Took = time.Since(x.Began)
		if p.tier != bench && x.Variables == "" && x.Took > partLimit && err == nil {
			err = fmt.Errorf("it took more than %v; give it more shards in parts.go", partLimit)
		}
		if err != nil {
			x.Error = err.Error()
		}
		results = append(results, x)
		if err := r.add(x); err != nil {
			return results, err
		}
	}
	return results, nil
}

// variables returns the make variables that are set and change what the part's script runs, as in "COUNT=10 SEED=2".
func (p part) variables() string {
	var set []string
	for _, m := range scriptVariable.FindAllStringSubmatch(p.script, -1) {
		if name, value := m[1], os.Getenv(m[1]); value != "" && name != "RESUME" && name != "VERSION" {
			set = append(set, name+"="+value)
		}
	}
	slices.Sort(set)
	return strings.Join(slices.Compact(set), " ")
}

var scriptVariable = regexp.MustCompile(`\$\{?([A-Z]+)`)

// prepare installs and builds what a group of tests needs, and compiles the tests.
func (p part) prepare(ctx context.Context, tests []test) error {
	if p.needs != "" {
		if err := p.command(ctx, "sh", "-ec", "${MAKE:-make} --no-print-directory "+p.needs).Run(); err != nil {
			return fmt.Errorf("make %s: %w", p.needs, err)
		}
	}
	for dir := range byPackage(tests) {
		if err := p.command(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-w", "-tags="+p.tags, "-o",
			p.binary(dir), "./"+dir).Run(); err != nil {
			return fmt.Errorf("compile %s: %w", dir, err)
		}
	}
	return nil
}

// run runs the part's script, or its tests package by package.
func (p part) run(ctx context.Context, tests []test) error {
	if p.script != "" {
		return p.command(ctx, "sh", "-ec", p.script).Run()
	}
	if len(tests) == 0 && p.name != knownBugsPart {
		return errors.New("the part has no tests")
	}
	var failed []string
	names := byPackage(tests)
	for _, dir := range slices.Sorted(maps.Keys(names)) {
		cmd := p.command(ctx, p.binary(dir), "-test.run=^("+strings.Join(names[dir], "|")+")$",
			"-test.timeout="+cmp.Or(p.timeout, partLimit).String())
		cmd.Args = append(cmd.Args, p.flags...)
		if p.tier != short || os.Getenv("V") != "" {
			cmd.Args = append(cmd.Args, "-test.v")
		}
		cmd.Dir = repo.Path(dir)
		began, outcome := time.Now(), "ok  "
		if cmd.Run() != nil {
			failed, outcome = append(failed, dir), "FAIL"
		}
		fmt.Printf("%s\t%s\t%d tests\t%v\n", outcome, dir, len(names[dir]), time.Since(began).Round(time.Second))
	}
	if len(failed) > 0 {
		return errors.New(strings.Join(failed, ", "))
	}
	return nil
}

func (p part) binary(dir string) string {
	return repo.Path("out/test", p.group, strings.ReplaceAll(dir, "/", "-")+".test")
}

func (p part) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = repo.Root()
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	// The make variable ONLY is meant for this program. Hide it from any make that this program starts, which would
	// otherwise inherit it through MAKEFLAGS.
	cmd.Env = append(os.Environ(), "ONLY=", "MAKEFLAGS=")
	cmd.Env = append(cmd.Env, "PART="+p.name, fmt.Sprint("SHARD=", p.shard), fmt.Sprint("SHARDS=", p.shards))
	cmd.Env = append(cmd.Env, p.env...)
	// Let an interrupted program remove its namespaces and guests.
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, 30*time.Second
	return cmd
}

// byPackage returns the names of the tests, by folder.
func byPackage(tests []test) map[string][]string {
	names := map[string][]string{}
	for _, t := range tests {
		names[t.dir] = append(names[t.dir], t.name)
	}
	return names
}
