// Package agent makes the decisions of one host, using that host's clock. It requests leases, starts and kills
// guest instances, and drives both sides of a move. On the leader it also declares unreachable hosts stopped. The
// agent is a pure state machine that is driven by the daemon or by the simulator:
//
//	Step(Agent, now, Event) (Agent, []Action)
//
// The cluster state that all hosts share is defined in package replicated. The agent receives that state as an event
// (StateChanged) and emits Raft commands as actions (Propose).
//
// # Proposals must stay true
//
// A proposed command may be committed at any later time, so a host never contradicts its own proposals:
//
//   - A source that has abandoned a move never starts that move.
//   - A host that has reported an instance as stopped never creates that instance.
//   - A destination that has seen its instance run never reports that the instance did not run.
//   - A leader that has proposed HostGone grants that host no lease until the command is applied.
//
// # Lease, watchdog and failover
//
// A host may run instances only while it holds a lease. A lease lasts for Timing.Lease from the time of the request.
// The agent passes each lease to a second process, the Holder, which pets the watchdog. After the lease and
// Timing.Grace, both kill every instance that needs a lease, including paused and incoming instances. The holder does
// not pet between the end of the lease and the proof that all of them are gone. No instance can therefore outlive the
// lease by more than the watchdog timeout plus the reset time. See Timing.FailoverDelay. Each lease carries the
// timing under which it was granted, so the timing can change at any time. See Terms.
//
// # Guests that need no lease
//
// A fenced or pinned guest is the exception. Its instance has a flag on the host and keeps running when the host
// loses its lease. In return, the failover delay proves nothing about that guest. The host also keeps a Claim on its
// disk, from which it starts the guest again without a quorum. See plan.Failover.
//
// # Daemon restarts
//
// A restarted daemon has lost its lease but finds its guests alive. It waits up to one lease duration for a new
// lease, and then kills the guests that need one. This is safe without knowledge of the previous lease, because the
// holder still enforces that lease.
package agent
