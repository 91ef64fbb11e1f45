package plan

import "time"

// Facts is a snapshot of the leader's knowledge and the input of the planner. Lists are sorted by name.
type Facts struct {
	Now    time.Duration
	Hosts  []Host
	Guests []Guest
	// Moves holds the moves in progress. Past holds the finished moves, oldest first.
	Moves, Past []Move
	// Generation increases with every change that may make a refused move possible.
	Generation uint64
	// LeaderFor is the time since this leader's election, and Lease is the lease duration. A new leader uses them to
	// wait for hosts that have not contacted it yet.
	LeaderFor, Lease time.Duration
	// FailoverDelay is the time after which the guests of an unreachable host have stopped, if they need a lease.
	FailoverDelay time.Duration
	// RetryPause returns the delay after a failed or rolled-back move, given the number of consecutive attempts.
	// If it is nil, there is no delay.
	RetryPause func(tries int) time.Duration
	Automation Automation
	// KeepApart is true if the configuration forbids running two guests of one redundancy group on the same host.
	KeepApart bool
	// Leader is the name of the leader, which cannot power itself off. It is "" if no leader is known.
	Leader string
	// Drill is true during a drill. A drill moves guests itself, so optional moves wait until it ends.
	Drill bool
}

// Host is a possible source or destination.
type Host struct {
	Name    string
	Server  bool // false: a witness, which runs no guests
	Service Service
	// ServiceIndex is the index in the Raft log of the latest request to drain or resume the host.
	ServiceIndex uint64
	// Contact is true if the host holds an unexpired lease from this leader. Off is true if the host is known to be
	// powered off. A witness holds no lease, so a caller of IfLost must set its Contact.
	Contact, Off bool
	Votes        bool // the host counts towards the quorum
	// Silent is true if no leader has granted the host a lease for the failover delay.
	Silent bool
	// Unreachable is true if the cluster state records that the leader has lost the host. It also covers witnesses.
	Unreachable bool
	// HasFence is true if the host has a fence device, and FenceUsable if that device works. Only IfLost reads them.
	HasFence, FenceUsable bool
	// Offers lists the host's devices and networks.
	Offers string
	Sleep  Sleep
	// Wakes is true if the host can be powered on remotely.
	Wakes     bool
	MemoryMiB int // total memory for guests; 0 means unknown
	CPUs      int // number of CPUs that are reserved for guests; 0 means none
	// Hypervisor is the host's hypervisor: qemu or xen.
	Hypervisor string
	Health     Health
	// WellFor is how long this leader has continuously seen the host in service, reachable and healthy.
	WellFor time.Duration
	// Load is the smoothed load. LoadKnown is true if it has been measured for at least Automation.LoadLasts.
	Load      HostLoad
	LoadKnown bool
}

// Guest describes a guest that may be placed or moved.
type Guest struct {
	Name        string
	MemoryMiB   int
	OwnCPUs     int    // number of host CPUs that the guest needs for itself alone
	Group       string // redundancy group; "" for none
	Preferred   string // preferred host; "" for none
	WantRunning bool
	// Owner is the host that runs the guest or is to start it; "" when none.
	Owner string
	// On lists the hosts on which an instance may exist. Settled is true if the only instance is the current
	// instance on Owner.
	On      []string
	Settled bool
	// Arrived is the Raft log index of the command that started the guest's current instance or moved it to its host.
	Arrived uint64
	// DiskHost is the host that has the current data of the guest's local disk, or "". A move transfers the disk.
	DiskHost string
	// ReplicaHost is a host with an in-sync replica of that disk. StaleReplicaHost is a host with a replica as of
	// OldSinceMs (Unix time in milliseconds). Each is "" if there is no such host.
	ReplicaHost      string
	StaleReplicaHost string
	OldSinceMs       int64
	// Unproved is true if the replica on StaleReplicaHost was last reported as in sync, but the guest's host may have
	// written without it since.
	Unproved bool
	// ReplicaFlaw is why the guest cannot fail over to the replica on StaleReplicaHost even if that has every write, or
	// "". If ReplicaDiffers is true, the flaw also keeps the guest from moving there.
	ReplicaFlaw    string
	ReplicaDiffers bool
	// DiskFaults lists the hosts on which the guest cannot start because of an image.
	DiskFaults []DiskFault
	// StandbyHost is the host that keeps a copy of the guest's memory, or "".
	StandbyHost string
	// LastMove is the ID of the guest's latest finished move. Tries counts its consecutive unsuccessful moves.
	LastMove string
	Tries    int
	Load     Load // smoothed
	// BudgetMs is the longest blackout that a move may cause. Cost is the measured cost of the guest's recent moves.
	BudgetMs int
	Cost     MoveCost
	// Unmovable is the reason why no move of the guest could succeed, or "" if the guest can move.
	Unmovable string
	// Tied is true if the instance uses a host device. Restarting is true while a requested restart is pending.
	Tied, Restarting bool
	Unfit            []string // hosts on which the guest failed to start
	// Forced is true if an ENGINEER has forced the drain of the guest's host. The guest then moves even if its
	// redundant partner is down.
	Forced bool
	// Hypervisor is the hypervisor that the guest needs: qemu or xen.
	Hypervisor string
	// Needs lists the devices and networks that a host must offer to start the guest.
	Needs string
	// Lacks holds the servers' reports about the guest, by host. It is never modified in place.
	Lacks map[string]Lack
	// Redefined is true if the running instance has an earlier definition.
	Redefined bool

	// Only IfLost reads the following fields.

	// Failover is the failover policy in force. FailoverFixed is true if the guest's
	// definition sets it. NeedsLease is true if the guest stops when its host loses the quorum.
	Failover                  Failover
	FailoverFixed, NeedsLease bool
	// Replicated is true if the definition asks for a replica of the guest's local disks.
	Replicated bool
	// Unable is the reason why the guest is not able to trip, or "" if it is.
	Unable string
	// Unsupervised is true if nothing shows whether the guest works. It counts as able to trip while it runs.
	Unsupervised bool
	// Outside is true if the guest's redundant partner is a relay outside the site. OutsideUnable is the reason why
	// that relay cannot be relied on to trip, or "".
	Outside       bool
	OutsideUnable string
}

// HypervisorName returns the display name of a hypervisor.
func HypervisorName(hypervisor string) string {
	switch hypervisor {
	case "qemu":
		return "QEMU"
	case "xen":
		return "Xen"
	}
	return hypervisor
}

// Move describes a move of a guest that is in progress or finished.
type Move struct {
	ID, Guest, From, To string
	Phase               string // set while the move is in progress
	Outcome             Outcome
	Why                 string
	Cause               Cause
	Generation          uint64 // Facts.Generation when the move finished
	Index               uint64 // index in the Raft log at which the move began
	Prepared            bool   // the destination became ready to receive the guest
	Standby             bool   // the move has taken a standby over
	// Ended is when this leader first saw the move as finished. It is valid only if EndSeen is true.
	Ended   time.Duration
	EndSeen bool
}
