package main

import (
	"context"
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
	for _, p := range parts {
		if seen[p.name] {
			t.Errorf("two parts are named %s", p.name)
		}
		seen[p.name] = true
		if n := len(assigned[p.name]); (n == 0) == (p.script == "") && p.name != knownBugsPart {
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
	if got, err := choose(long, "known-bugs,xen"); err != nil || len(got) != 2 {
		t.Errorf(`choose(long, "known-bugs,xen") = %d parts, %v; want 2`, len(got), err)
	}
	if _, err := choose(long, "xen,typo"); err == nil || !strings.Contains(err.Error(), "typo") {
		t.Errorf(`choose(long, "xen,typo") = %v; want an error that names the part`, err)
	}
}

func TestARunContinuesAfterAFailedPartAndFails(t *testing.T) {
	marker := filepath.Join(t.TempDir(), "ran")
	results := runParts(context.Background(), []part{
		{name: "bad", script: "false"},
		{name: "empty"},
		{name: "good", script: "touch " + marker},
	}, nil)
	var summary strings.Builder
	if err := summarize(&summary, results); err == nil || !strings.HasSuffix(err.Error(), "ONLY=bad,empty") {
		t.Errorf("summarize() = %v; want an error that names bad and empty\n%s", err, &summary)
	}
	if err := os.Remove(marker); err != nil {
		t.Errorf("the last part did not run: %v", err)
	}
}
