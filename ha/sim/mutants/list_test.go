package main

import (
	"os/exec"
	"testing"
)

// Every pattern must match the current source. If you rewrite a rule, update its mutant too.
func TestEachMutantFitsTheSource(t *testing.T) {
	program, err := build("../../..", t.TempDir(), mutants)
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(program, "-seeds", "20").CombinedOutput(); err != nil {
		t.Errorf("run without an active mutant: %v\n%s", err, out)
	}
	v, err := detect(program, 1, mutants[0], 100)
	if err != nil || !v.Found {
		t.Errorf("%s: %v, %v; want it found within 100 seeds", mutants[0].name, v, err)
	}
	names := map[string]bool{}
	for _, m := range mutants {
		if names[m.name] || m.name == "" || m.why == "" {
			t.Errorf("%q: duplicate name, or empty name or description", m.name)
		}
		names[m.name] = true
	}
	if len(names) < 45 {
		t.Errorf("%d mutants, want 45 or more", len(names))
	}
}
