// Package replicated defines the cluster state that all hosts of a site share: hosts, guests, moves, and the hosts on
// which an instance of a guest may still run. The Raft log replicates commands. Each command changes the state through
// one pure function that uses no clock:
//
//	Apply(State, Command) (State, Result)
//
// Decisions that depend on a host's clock are made in package agent.
//
// # Instances, epochs and MayRun
//
// An instance of a guest is one hypervisor process. Each instance is created under an epoch of its guest, and no two
// hosts share an epoch. Apply allocates a new epoch for each Assign (a cold start) and for each BeginMove (the
// destination instance). Guest.Instance is the epoch of the instance that should run. Guest.MayRun maps each host on
// which an instance may still exist to the highest epoch that the instance may have.
//
// A guest is started on a host only if no other host remains in MayRun. A host leaves MayRun only with proof:
//
//   - ReportStopped: the host itself reports that the instance is gone.
//   - HostGone: a fence device or an operator confirms that the host is off, or the failover delay has elapsed.
//   - FinishMove: a move has ended.
//
// The guest's failover policy selects which proofs are sufficient (State.Proves). The host of a fenced or pinned guest
// may also start it again without a quorum. That process has the same epoch, so MayRun covers it. See AdoptInstance.
//
// # Phases of a move
//
//	          BeginMove            DestinationReady
//	(settled) ---------> preparing ----------------> ready ------------+
//	    ^                    |                         |               | MoveInDoubt: COMMIT was sent,
//	    |  refused, failed   |     moved, rolled-back, |               v no RUNNING came back
//	    +--------------------+----- refused, failed ---+           in-doubt
//	    |                                                              |
//	    +--- moved (the destination runs) | rolled-back (it is proved that it does not) ---+
//
// The source instance may resume on its own only before COMMIT. After COMMIT it waits for a Raft command.
// FinishMove(moved) terminates it. ReportStopped or HostGone for the destination allows it to run again.
//
// # Hosts and releases
//
// Only one boot of a host may hold leases at a time (AdmitBoot), so two machines with the same identity never both
// run that host's guests. Each release supports a feature level (MaxLevel). Apply uses a new rule only after every
// host supports it.
package replicated
