package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/testbed/repo"
)

func repositoryTests(t *testing.T) []test {
	t.Helper()
	tests, err := findTests(repo.Root())
	if err != nil {
		t.Fatal(err)
	}
	return tests
}

func TestEveryPartHasAUniqueNameAndSomethingToRun(t *testing.T) {
	assigned := assign(repositoryTests(t))
	seen := map[string]bool{}
	for _, p := range slices.Concat(shardsOf(short), shardsOf(long), shardsOf(bench)) {
		if seen[p.name] {
			t.Errorf("two parts are named %s", p.name)
		}
		seen[p.name] = true
		if n := len(p.testsOf(assigned)); (n == 0) == (p.script == "") && p.name != knownBugsPart {
			t.Errorf("part %s has %d tests and the script %q; want tests or a script", p.name, n, p.script)
		}
	}
}

// `make test` selects its real-QEMU tests by the names in mainPaths. Without this check, a renamed test would silently
// run only in `make test-long`.
func TestAllMainPathsExist(t *testing.T) {
	tests := repositoryTests(t)
	for _, name := range mainPaths {
		if !slices.ContainsFunc(tests, func(x test) bool { return x.name == name && owner(x).tier == short }) {
			t.Errorf("`make test` does not run %s; update mainPaths", name)
		}
	}
}

func TestOwner(t *testing.T) {
	for x, want := range map[test]string{
		{dir: testbed + "e2e/fake", name: "TestE2ENew"}:                 "fake",
		{dir: testbed + "e2e/fake", name: "TestE2ENew", knownBug: true}: knownBugsPart,
		{dir: testbed + "e2e/qemu", name: mainPaths[0]}:                 "main-paths",
		{dir: testbed + "e2e/qemu", name: "TestE2ENew"}:                 "qemu",
		{dir: "migrate/move", name: "TestSpeedNew"}:                     speedPart,
		{dir: "new/package", name: "TestE2ENew"}:                        restPart,
	} {
		if got := owner(x).name; got != want {
			t.Errorf("owner(%+v) = %s; want %s", x, got, want)
		}
	}
}

func TestMakeCheckSkipsExactlyTheTestsOfTheParts(t *testing.T) {
	makefile, err := os.ReadFile(repo.Path("Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	if want := "-skip '" + notInCheck + "' ./..."; !strings.Contains(string(makefile), want) {
		t.Errorf("the Makefile lacks %s", want)
	}
}

func TestChoose(t *testing.T) {
	regular, err := choose(long, "")
	if err != nil || len(regular) == 0 ||
		slices.ContainsFunc(regular, func(p part) bool { return p.optional || p.tier != long }) {
		t.Errorf(`choose(long, "") = %d parts, %v; want the regular parts of that tier`, len(regular), err)
	}
	if got, err := choose(long, "known-bugs,xen,qemu-2"); err != nil || len(got) != 4 {
		t.Errorf(`choose(long, "known-bugs,xen,qemu-2") = %d parts, %v; want 4`, len(got), err)
	}
	if _, err := choose(long, "xen,typo"); err == nil || !strings.Contains(err.Error(), "typo") {
		t.Errorf(`choose(long, "xen,typo") = %v; want an error that names the part`, err)
	}
}

func TestARunContinuesAfterAFailedPartAndFails(t *testing.T) {
	marker := filepath.Join(t.TempDir(), "ran")
	results, err := runParts(t.Context(), []part{
		{name: "bad", script: "false"},
		{name: "empty"},
		{name: "good", script: "touch " + marker},
	}, nil, reportIn(t, t.TempDir(), "c1"), false)
	if err != nil {
		t.Fatal(err)
	}
	var summary strings.Builder
	if err := summarize(&summary, results); err == nil || !strings.HasSuffix(err.Error(), "ONLY=bad,empty") {
		t.Errorf("summarize() = %v; want an error that names bad and empty\n%s", err, &summary)
	}
	if err := os.Remove(marker); err != nil {
		t.Errorf("the last part did not run: %v", err)
	}
}

func reportIn(t *testing.T, dir, commit string) *report {
	t.Helper()
	r, err := openReport(dir, long, commit)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestShardsRunEachTestOnce(t *testing.T) {
	assigned := assign(repositoryTests(t))
	runs := map[test]int{}
	for _, p := range shardsOf(long) {
		for _, x := range p.testsOf(assigned) {
			runs[x]++
		}
	}
	for _, x := range repositoryTests(t) {
		if owner(x).tier != bench && runs[x] != 1 {
			t.Errorf("%s runs in %d parts of `make test-long`; want 1", x.name, runs[x])
		}
	}
}

func TestResumeSkipsOnlyWhatHasPassedOnTheSameSource(t *testing.T) {
	dir := t.TempDir()
	log := filepath.Join(dir, "log")
	script := "printf '%s ' $PART$COUNT >>" + log
	chosen := []part{{name: "relay", script: script}, {name: "ceph", script: script + "; false"}}
	for i, step := range []struct {
		commit, count string
		resume        bool
		want          string
	}{
		{"c1", "5", true, "relay5 ceph5 "},
		{"c1", "", true, "relay ceph "}, // a shortened campaign does not count as the whole one
		{"c1", "", true, "ceph "},
		{"c1", "", false, "relay ceph "},
		{"c2", "", true, "relay ceph "},
	} {
		t.Setenv("COUNT", step.count)
		_, err := runParts(t.Context(), chosen, nil, reportIn(t, dir, step.commit), step.resume)
		got, readErr := os.ReadFile(log)
		if err := errors.Join(err, readErr, os.Remove(log)); err != nil || string(got) != step.want {
			t.Errorf("run %d ran %q, %v; want %q", i+1, got, err, step.want)
		}
	}
	page, err := os.ReadFile(filepath.Join(dir, "test-long.md"))
	for _, want := range []string{"| relay | c2 | 20", "| FAILED: exit status 1 |", "| qemu-1 | | | | not run |"} {
		if !strings.Contains(string(page), want) {
			t.Errorf("the report is %s, %v; want it to contain %q", page, err, want)
		}
	}
}
