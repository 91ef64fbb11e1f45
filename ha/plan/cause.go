package plan

// Cause is why a guest is moved or started. Code reads the cause; a reason is free text for operators.
type Cause string

// Causes of both moves and starts.
const (
	CauseUser  Cause = "user"  // a user requested the move, or started a stopped guest
	CauseDrill Cause = "drill" // a drill moved the guest, or stopped it or its host
)

// Causes of the moves that the leader begins.
const (
	CauseDrain      Cause = "drain"      // the guest's host is being taken out of service
	CauseEvacuation Cause = "evacuation" // the guest's host is failing
	CauseSeparate   Cause = "separate"   // the guest is moved because its redundant partner runs on the same host
	CauseRestore    Cause = "restore"    // the guest returns after a drain or an evacuation
	CauseRelieve    Cause = "relieve"    // the guest's host is overloaded
	CauseSpread     Cause = "spread"     // the load is evened out between hosts
)

// Causes of starts.
const (
	CauseFirstStart Cause = "first-start" // the guest has never been started
	CauseRestart    Cause = "restart"     // a user requested a restart
	CauseCrash      Cause = "crash"       // the instance ended; its host starts it again
	CausePanic      Cause = "panic"       // the guest's kernel panicked; its host starts it again
	CauseHang       Cause = "hang"        // the guest was silent for too long; its host starts it again
	CauseLeaseLost  Cause = "lease-lost"  // the host lost its lease and killed the guest; it starts the guest again
	CauseHostReboot Cause = "host-reboot" // the host rebooted before a failover; it starts the guest again
	CauseFailover   Cause = "failover"    // the host was lost, or cannot start the guest again
)

// Unplanned reports whether a start with this cause follows the loss of an instance that was meant to keep running.
func (c Cause) Unplanned() bool {
	return c == CauseCrash || c == CausePanic || c == CauseHang || c == CauseLeaseLost || c == CauseHostReboot ||
		c == CauseFailover
}

// Automatic reports whether only the leader begins moves with this cause.
func (c Cause) Automatic() bool {
	for _, cause := range moveCauses {
		if cause == c {
			return true
		}
	}
	return false
}

// Optional reports whether a move with this cause only improves the placement, so that it needs a healthy destination.
func (c Cause) Optional() bool { return c == CauseRestore || c == CauseRelieve || c == CauseSpread }

var moveCauses = map[Situation]Cause{
	Drain:    CauseDrain,
	Evacuate: CauseEvacuation,
	Separate: CauseSeparate,
	Restore:  CauseRestore,
	Relieve:  CauseRelieve,
	Spread:   CauseSpread,
}

// MoveCause returns the cause of the moves that are proposed in situation s, or "" if it proposes none.
func (s Situation) MoveCause() Cause { return moveCauses[s] }
