// Package daemon constructs and connects the services of a host. It makes no decisions itself: each observation
// becomes an agent.Event, Agent.Step returns agent.Actions, and the services execute them.
//
//	raft log ---StateChanged---+            +--> cluster   ask and grant leases, enter commands
//	processes --GuestsObserved-+            +--> instances start, kill, resume guests
//	gateways ---MoveResult-----+-> Step() --+--> moves     prepare, run, abort moves
//	peers ------LeaseRequested-+            +--> fencing   pet or withhold the watchdog, fence hosts
//	clock ------Tick-----------+
//
// loop (appliance/daemon/loop) is the only goroutine that steps the Agent. Everything slow runs
// beside it, keyed by Action.Key, and comes back as an Event (actions.go).
//
// Package control handles API requests. Package monitor watches the host and its guests.
//
// The daemon may die at any time: guests, gateways and the holder of the
// watchdog's device are processes of their own. What it needs to find them again is in
// the run directory, which does not outlive the host, as they do not.
package daemon
