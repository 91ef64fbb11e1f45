package plan

import "testing"

func TestXenPredictionAddsResumeTime(t *testing.T) {
	for hypervisor, want := range map[string]string{
		"": "a move causes a blackout of at most 300 ms; none was measured yet",
		"xen": "a move causes a blackout of at most 300 ms, plus the time that xl needs to resume the guest; " +
			"none was measured yet",
	} {
		g := Guest{Hypervisor: hypervisor, BudgetMs: 300}
		if got := g.prediction(); got != want {
			t.Errorf("under %s: prediction() = %q; want %q", HypervisorName(hypervisor), got, want)
		}
	}
}
