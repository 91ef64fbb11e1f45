package gatewayapi

import "fmt"

// The budget limits the blackout that the receivers of the guest's frames see. After a guest resumes at the
// destination, it needs a moment to send its first frame, and a rollback is no longer possible. This resume latency,
// as measured in earlier moves, is therefore reserved from the budget in addition to the margin. A rollback at the
// source can use both reserves and needs little of them.

// MaxResumeLatencyMs is the largest resume latency that is accepted. It equals the longest configurable budget.
const MaxResumeLatencyMs = 600_000

// CheckResumeLatency returns a refusal if the guest would exceed its budget on host even with an instant switchover.
// All values are in ms.
func CheckResumeLatency(host string, budget, margin, latency int) error {
	if budget > margin+latency {
		return nil
	}
	return Refuse(fmt.Errorf("the guest needs %d ms after its resume at host %s until its first frame; "+
		"with a margin of %d ms that leaves nothing of the budget of %d ms; needs a budget of more than %d ms",
		latency, host, margin, budget, margin+latency))
}
