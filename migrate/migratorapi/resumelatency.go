package migratorapi

import "fmt"

// A guest's downtime budget limits the gap that the receivers of its network frames see. After the guest resumes at the
// destination, it needs a moment to send its first frame, and the move can no longer be rolled back then. This resume
// latency, as measured in earlier moves, is therefore subtracted from the budget in advance, in addition to the margin
// for a rollback. If the move is rolled back, both reserves are available, which is ample.

// MaxResumeLatencyMs is the largest resume latency that is accepted. It equals the longest configurable budget.
const MaxResumeLatencyMs = 600_000

// CheckResumeLatency refuses a move that cannot fit into the guest's downtime budget. The budget must exceed the sum of
// latency, the time that the resumed guest needs on the destination host to send its first frame, and margin, the time
// reserved for a rollback. All values are in ms.
func CheckResumeLatency(guest, host string, budget, margin, latency int) error {
	if budget > margin+latency {
		return nil
	}
	return Refuse(fmt.Errorf("the guest needs %d ms after its resume at host %s until its first frame; "+
		"with a margin of %d ms that leaves nothing of the budget of %d ms; needs a budget of more than %d ms; %s",
		latency, host, margin, budget, margin+latency, ResetHint(guest)))
}
