// Package agent decides what one host does, by its own clock: ask for leases, pet the
// watchdog, start and kill copies of guests, take part in moves, and, on the leader, declare
// silent hosts stopped. It is a pure machine that the daemon and the simulator drive:
//
//	Step(Agent, now, Event) (Agent, []Action)
//
// What all hosts agree about is in package replicated: its State comes in as an event, and
// commands for it go out as actions (Propose).
//
// # What was proposed stays true
//
// What was proposed may be entered into the log at any later time. So a host
// stands by its word: a source that gave a move up never begins it, a host that
// reported a copy stopped never creates it, a destination that has seen its copy
// run never says that it did not, and a leader that proposed HostGone grants that
// host nothing until the log has taken it.
//
// # Lease, watchdog, takeover
//
// A host's copies may live only while the host holds a lease of Timing.Lease,
// counted from the moment at which it asked. Without one the watchdog is not petted;
// after Timing.Grace every copy is killed (paused and incoming ones too), and no pet
// comes while one is alive. So whatever happens no copy outlives the lease by more than
// the watchdog's timeout and the reset. See Timing.FailoverDelay. Each lease carries the
// timing that it was granted under, so that the timing can change at any time: see Terms.
//
// # Isolation
//
// A guest with WhenIsolated "run" is the exception: its copy lives on when the host has
// lost its lease, marked as such beside the copy. In return waiting proves nothing about
// it: it is started elsewhere only on its host's own word, a fence's or a person's. See
// replicated.Isolation.
//
// # A restarted daemon
//
// It has lost its lease but finds its guests alive. It neither
// kills them nor pets the watchdog until its first lease, for at most one
// lease time; then it kills them. This is safe without knowing the former
// lease: the former daemon never petted after that lease had run out, so the
// watchdog, armed and not petted, fires within the same bound in any case.
package agent
