package plan

import "time"

// Facts is what the leader knows at one moment. Lists are sorted by name.
type Facts struct {
	Now    time.Duration
	Hosts  []Host
	Guests []Guest
	// Moves are in progress, Past ones have ended, the oldest first.
	Moves, Past []Move
	// Generation rises with whatever may make a refused move possible.
	Generation uint64
	// LeaderFor is how long this leader has led, and Lease how long a host's lease lasts:
	// hosts that were not heard yet may still speak up.
	LeaderFor, Lease time.Duration
	// RetryPause is the pause after a move that was rolled back or failed, by the number of
	// tries in a row; nil for none.
	RetryPause func(tries int) time.Duration
	Automation Automation
	// Leader is the host that decides: it cannot switch itself off.
	Leader string
	// Preflight has the moves that the hosts' daemons would refuse, and why.
	Preflight map[Route]string
	// Drill: one is on, which moves guests itself. What need not be moved waits for its end.
	Drill bool
}

// Host is a possible source or destination.
type Host struct {
	Name   string
	Server bool // false: a witness, which runs no guests
	// Service is "" in service, or how it is out of service: draining, maintenance, removed.
	Service string
	// Contact: the leader granted it a lease within the last lease time. Off: it is proved off.
	Contact, Off bool
	// Sleep is how far it is on its way to being switched off to save power: emptying, asleep or
	// waking; "" when it is not.
	Sleep string
	// Wakes: it can be switched on from outside.
	Wakes     bool
	MemoryMiB int // for guests in all; 0 is unknown
	// Hypervisor that it runs guests with; "" is QEMU.
	Hypervisor string
	Health     Health
	// WellFor is how long the host has been in service, in contact and of health ok without a
	// break, as far as this leader has seen.
	WellFor time.Duration
	// Load is smoothed. LoadKnown: it was measured for Automation.LoadLasts at least.
	Load      HostLoad
	LoadKnown bool
}

// Guest that is to be placed or moved.
type Guest struct {
	Name        string
	MemoryMiB   int
	Group       string // of redundancy; "" for none
	Preferred   string // host; "" for none
	WantRunning bool
	// Owner is the host that runs the guest or is to start it; "" when none.
	Owner string
	// On lists the hosts on which a copy may exist. Settled: the only one is the copy that
	// shall run, on Owner.
	On      []string
	Settled bool
	// DiskHost alone has what the guest wrote to its local disk; "" for none. A guest that
	// runs takes its disk along.
	DiskHost string
	// Replica is a host that has all of it, too. StaleReplicaHost has the disk as it was at
	// OldSinceMs (since 1970); "" for none.
	ReplicaHost      string
	StaleReplicaHost string
	OldSinceMs       int64
	// LastMove is the id of its newest finished move, and Tries how many in a row did not succeed.
	LastMove string
	Tries    int
	Load     Load // smoothed
	// BudgetMs is how long a move may silence it at most. Cost is what its latest ones have cost.
	BudgetMs int
	Cost     MoveCost
	// Unmovable says why no move of it could succeed anywhere; "" when one can.
	Unmovable string
	// Tied: its copy has a device of its host. Restarting: the copy is ordered to end, and
	// another one to start.
	Tied, Restarting bool
	Paused           bool     // by a person's order
	Unfit            []string // hosts that could not start it
	// Hypervisor that it is made for, as Host.Hypervisor.
	Hypervisor string
}

// HypervisorName for people.
func HypervisorName(hypervisor string) string {
	switch hypervisor {
	case "":
		return "QEMU"
	case "xen":
		return "Xen"
	}
	return hypervisor
}

// Move of a guest, in progress or ended.
type Move struct {
	ID, Guest, From, To string
	Phase               string // while it is in progress
	Outcome             Outcome
	Why                 string
	Cause               Cause
	Generation          uint64 // Facts.Generation at its end
	// Ended is when this leader first saw its end; EndSeen: it did.
	Ended   time.Duration
	EndSeen bool
}

// Outcome of a move.
type Outcome string

const (
	Moved      Outcome = "moved"
	Refused    Outcome = "refused"     // the guest was never stopped
	RolledBack Outcome = "rolled-back" // it was stopped for a moment and runs on at the source
	Failed     Outcome = "failed"
)
