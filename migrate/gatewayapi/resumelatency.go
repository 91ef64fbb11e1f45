package gatewayapi

import "fmt"

// The budget is that of the guest's listeners. A guest that resumes at its destination needs
// a moment until its first frame, and there is no roll-back then. So this resume latency, as
// earlier moves have measured it, is kept of the budget, beside the margin. A source that runs
// its own guest again has both, and needs little of it.

// MaxResumeLatencyMs that is believed: as long as the longest budget of a site file.
const MaxResumeLatencyMs = 600_000

// CheckResumeLatency refuses a move whose guest would exceed its budget at the host even if
// its stop took no time. All are in ms.
func CheckResumeLatency(host string, budget, margin, latency int) error {
	if budget > margin+latency {
		return nil
	}
	return Refuse(fmt.Errorf("the guest needs %d ms after its resume at host %s until its first frame: with a margin of %d ms that leaves nothing of the budget of %d ms; needs a budget of more than %d ms",
		latency, host, margin, budget, margin+latency))
}
