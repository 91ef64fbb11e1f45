// Package daemon is the process that runs on every host. It constructs the parts, connects them and runs them as
// services. It makes no decisions: each observation becomes an agent.Event, agent.Step returns agent.Actions,
// and the parts carry them out.
//
//	Raft log ---StateChanged----+                +--> cluster    request and grant leases, propose commands
//	processes --GuestsObserved--+                +--> instances  start, stop and resume instances
//	migrators ---MoveResult------+-> agent.Step --+--> moves      prepare, run and abort moves
//	peers ------LeaseRequested--+                +--> fencing    pass the lease to the holder, fence hosts
//	clock ------Tick------------+                +--> claims     store claims, probe before a start without a quorum
//
// Package loop has the only goroutine that steps the agent. Slow actions run beside it, one for each
// Action.Key, and report their results as events (actions.go).
//
// # Parts and services
//
// build.go constructs each part from its dependencies. endpoints.go registers the parts' request handlers.
// services.go lists everything that runs. If a critical service ends, the daemon ends. Any other service
// that fails raises the alarm service.failed and is restarted. At shutdown the daemon waits for all services,
// for at most half of the watchdog's timeout, and logs those that are still running.
//
// # Requests, waiting and reports
//
// A user's request that results in a Raft command goes through cluster.Member.Do; an edit of the configuration goes
// through changeConfig in package control. A part waits for the cluster state or the leader with loop.Loop.Await. The
// status is made from the reports that arrive with the pings, and shows an outdated report as unknown.
//
// # Configuration
//
// Package siteconfig publishes the configuration as a config.Live. A part reads Live.Current each time it
// needs a setting. A service that holds something made from a setting uses config.Follow or service.ForEach
// to replace it. The hypervisor and the agent receive a new configuration before the cluster state that
// contains it (log.go). A running instance keeps the virtual hardware that it was started with.
//
// # Restarts
//
// The daemon may end at any time. Guests, migrators and the watchdog's holder (package holder) are separate
// processes. The next daemon finds them through the run directory, which a reboot clears.
package daemon
