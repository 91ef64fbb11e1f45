// Package daemon is a host's daemon. It builds the parts, connects them, and decides
// nothing: every observation of the host becomes a core.Event, core.Step answers with
// core.Actions, and the parts carry them out.
//
//	raft log ---StateChanged---+            +--> cluster   ask and grant leases, enter commands
//	processes --GuestsObserved-+            +--> copies    start, kill, continue copies
//	gateways ---MoveResult-----+-> Step() --+--> moves     prepare, run, abort moves
//	peers ------LeaseRequested-+            +--> fencing   pet or withhold the watchdog, fence hosts
//	clock ------Tick-----------+
//
// loop (appliance/loop) is the only goroutine that steps the Agent. Everything slow runs
// beside it, keyed by Action.Key, and comes back as an Event (actions.go).
//
// What people order comes through appliance/orders; what the host measures of itself,
// core does not know of: appliance/observe.
//
// The daemon may die at any time: guests, gateways and the holder of the
// watchdog's device are processes of their own. What it needs to find them again is in
// the run directory, which does not outlive the host, as they do not.
package daemon
