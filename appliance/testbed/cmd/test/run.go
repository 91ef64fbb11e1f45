package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/testbed/repo"
)

// runParts builds and runs the groups of tests one after the other, so that neither the compiler nor another group
// takes CPU time from a running test cluster.
func runParts(ctx context.Context, chosen []part, tests map[string][]test) (results []result) {
	for _, p := range chosen {
		fmt.Printf("=== %s: %s\n", p.name, p.about)
		began := time.Now()
		err := p.prepare(ctx, tests[p.name])
		if err == nil {
			err = p.run(ctx, tests[p.name])
		}
		results = append(results, result{name: p.name, took: time.Since(began), err: err})
	}
	return results
}

// prepare installs and builds what a group of tests needs, and compiles the tests.
func (p part) prepare(ctx context.Context, tests []test) error {
	if p.needs != "" {
		if err := p.command(ctx, "sh", "-ec", "${MAKE:-make} --no-print-directory "+p.needs).Run(); err != nil {
			return fmt.Errorf("make %s: %w", p.needs, err)
		}
	}
	for dir := range byPackage(tests) {
		if err := p.command(ctx, "go", "test", "-c", "-vet=off", "-tags="+p.tags, "-o",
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
			"-test.timeout="+p.timeout.String())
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
	return repo.Path("out/test", p.name, strings.ReplaceAll(dir, "/", "-")+".test")
}

func (p part) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = repo.Root()
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	// The make variable ONLY is meant for this program. Hide it from any make that this program starts, which would
	// otherwise inherit it through MAKEFLAGS.
	cmd.Env = append(os.Environ(), "ONLY=", "MAKEFLAGS=")
	cmd.Env = append(cmd.Env, p.env...)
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
