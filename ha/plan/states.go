package plan

import "slices"

// Service is the service state of a host, which determines whether the host accepts guests.
type Service string

const (
	InService   Service = "in-service"
	Draining    Service = "draining"    // out of service, but still has guests
	Maintenance Service = "maintenance" // out of service, and known to run no guest
	Removed     Service = "removed"     // not a member of the site; has no lease and no vote
)

// Sleep is the power-saving state of a host. It is "" for a host that is awake.
type Sleep string

const (
	Emptying Sleep = "emptying"
	Asleep   Sleep = "asleep"
	Waking   Sleep = "waking"
)

// Failover is a guest's failover policy. It selects who may start the guest when the guest's host is cut off from the
// cluster. Either another host may start the guest without the consent of the cut-off host, or the cut-off host may
// start the guest without a quorum. No policy allows both.
type Failover string

// The failover policies. Each policy in this list lets the guest's host do more without a quorum than the policy before
// it. In return, the other hosts need stronger evidence that the guest has stopped before they may start it.
const (
	// Auto stops the guest when its host's lease ends. Another host starts it after the failover delay.
	Auto Failover = "auto"
	// Fenced keeps the guest running without a lease, and lets its host restart it after a crash. Another host starts
	// it only after a fence device or an operator has confirmed that its host is off.
	Fenced Failover = "fenced"
	// Pinned is like Fenced, but the guest's host also starts it after a reboot, even without a quorum. A fence device
	// that reads "off" therefore does not allow a failover, because the host may be switched on again.
	Pinned Failover = "pinned"
)

// Failovers lists the failover policies.
var Failovers = []Failover{Auto, Fenced, Pinned}

// Exceeds reports whether policy f lets a guest's host do more without a quorum than policy other does. "" counts as
// Auto.
func (f Failover) Exceeds(other Failover) bool {
	return slices.Index(Failovers, f) > max(0, slices.Index(Failovers, other))
}

// Outcome is the result of a finished move.
type Outcome string

const (
	Moved      Outcome = "moved"       // the guest runs on the destination
	RolledBack Outcome = "rolled-back" // the guest was stopped briefly and resumed on the source
	Refused    Outcome = "refused"     // the guest was never stopped and still runs on the source
	Failed     Outcome = "failed"      // the guest did not switch over
	Cancelled  Outcome = "cancelled"   // a user cancelled the move, and the guest still runs on the source
)
