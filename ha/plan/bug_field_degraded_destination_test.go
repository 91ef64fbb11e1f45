//go:build knownbugs

package plan

import "testing"

// The disk of host a rejects writes. Host b is degraded because it lost its PTP grandmaster or its chassis was opened.
func TestAFailingHostIsEmptiedOntoADegradedOne(t *testing.T) {
	goes := func(f Facts) bool {
		for _, p := range Next(f) {
			if p.Guest == "scada" && p.To == "b" {
				return true
			}
		}
		return false
	}
	if !goes(two(sick("a", "nvme", Failing))) {
		t.Fatal("scada is not moved even to a healthy host")
	}
	if !goes(two(sick("a", "nvme", Failing), sick("b", "ptp", Degraded))) {
		t.Error("scada stays on the failing host")
	}
	drained := func(f *Facts) { f.host("a").Service = "draining" }
	if goes(two(drained)) && !goes(two(drained, sick("a", "ptp", Degraded), sick("b", "ptp", Degraded))) {
		t.Error("both have lost their grandmaster: a drain leaves scada where it is")
	}
}
