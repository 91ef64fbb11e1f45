package replicated

import (
	"maps"

	"bumpless/ha/plan"
)

// StateVersion is the version of the encoding of State, apart from the
// release. A decoder accepts it and, later, the one before.
const StateVersion = 1

// Bounds of State; a command that would exceed one is refused.
const (
	MaxHosts     = 16
	MaxGuests    = 64
	MaxPastMoves = 64   // finished moves that are remembered
	MaxEvents    = 512  // events that are remembered
	MaxName      = 64   // bytes of a name
	MaxGuestName = 40   // bytes of a guest's name: a move's id is made of it
	MaxText      = 1024 // bytes of a reason or an explanation
	MaxAddresses = 16
)

// Role of a host.
type Role string

const (
	Server  Role = "server"  // runs guests
	Witness Role = "witness" // votes only
)

// Service says whether a host takes guests.
type Service string

const (
	InService   Service = "in-service"
	Draining    Service = "draining"    // in maintenance, and guests are still on it
	Maintenance Service = "maintenance" // in maintenance, and proved empty
	Removed     Service = "removed"     // no part of the site: gets no lease and no vote
)

// State is the replicated truth: what is desired, and what may be. It is a
// value: Apply never changes the State it was given.
type State struct {
	Version int `json:"version"`
	// Site is whose log this is.
	Site Site `json:"site"`
	// Index counts the commands applied so far, refused ones included.
	Index uint64 `json:"index"`
	// Generation rises whenever something changes that can make a refused
	// move possible: an order, a host, a guest, another guest's move.
	Generation uint64 `json:"generation"`
	// Level is the site's feature level, see MaxLevel.
	Level  int              `json:"level"`
	Config Config           `json:"config"`
	Hosts  map[string]Host  `json:"hosts"`
	Guests map[string]Guest `json:"guests"`
	// Revocations are certificates that every daemon refuses, at most MaxRevoked.
	Revocations []Revocation `json:"revocations,omitempty"`
	// RemovedEpoch is the highest epoch of any guest that was removed; new ones begin above.
	RemovedEpoch uint64 `json:"removed_epoch,omitempty"`
	// Moves holds the moves in progress, by guest.
	Moves map[string]Move `json:"moves"`
	// PastMoves holds finished moves, oldest first, at most MaxPastMoves.
	PastMoves []Move `json:"past_moves"`
	// Drill is the one that has the site, or the last one.
	Drill Drill `json:"drill,omitzero"`
	// Events holds the newest MaxEvents events, oldest first.
	Events []Event `json:"events"`
}

// Host as the log knows it.
type Host struct {
	Name    string  `json:"name"`
	Role    Role    `json:"role"`
	Service Service `json:"service"`
	// MemoryMiB is the memory set aside for guests, in MiB; 0 is unknown.
	MemoryMiB int `json:"memory_mib"`
	// Hypervisor that it runs guests with; "" is QEMU.
	Hypervisor string `json:"hypervisor,omitempty"`
	// By is who ordered the present Service.
	By Requester `json:"by"`
	// LogAddresses and APIAddresses ("ip:port", one for each LAN) of a host that was
	// added by order: the others' site files need not name it.
	LogAddresses []string `json:"log_addresses,omitempty"`
	APIAddresses []string `json:"api_addresses,omitempty"`
	// RetiredIDs are logs of former machines of that name, which take no part any more.
	RetiredIDs []string `json:"retired_ids,omitempty"`
	// Level is the feature level that the host's release can do, at least 1.
	Level int `json:"level"`
	// Boot may hold leases, on the machine with the network ports Hardware; PreviousBoots
	// never will again. See AdmitBoot.
	Boot          string   `json:"boot,omitempty"`
	Hardware      []string `json:"hardware,omitempty"`
	PreviousBoots []string `json:"previous_boots,omitempty"`
	// BootIndex is State.Index when Boot was admitted, 0 before the first one.
	BootIndex uint64 `json:"boot_index,omitempty"`
	// Sleep is how far the host is on its way to being switched off to save power, or back; "" for
	// one that is not.
	Sleep Sleep `json:"sleep,omitempty"`
	// Health as the host reported it last.
	Health plan.Health `json:"health,omitzero"`
}

// Guest as the log knows it.
type Guest struct {
	GuestSpec
	// WantRunning: the guest should be running somewhere.
	WantRunning bool `json:"want_running"`
	// Owner is the host that runs it, or is to start it; "" when none.
	Owner string `json:"owner"`
	// Epoch is the highest epoch given out for this guest. It never falls.
	Epoch uint64 `json:"epoch"`
	// Instance is the epoch of the copy that is meant to run on Owner.
	Instance uint64 `json:"instance"`
	// InstanceIndex is State.Index when Copy was decided: by Assign or BeginMove. A daemon that
	// begins later does not create it, since a former one may have done so.
	InstanceIndex uint64 `json:"instance_index"`
	// StartCause is the cause of the last Assign.
	StartCause plan.Cause `json:"start_cause,omitempty"`
	// PendingCause is the cause of the next Assign, if the guest was stopped or its host was lost.
	PendingCause plan.Cause `json:"pending_cause,omitempty"`
	// MayRun maps each host on which a copy may exist to the highest epoch
	// under which it may have been created.
	MayRun map[string]uint64 `json:"may_run"`
	// LastMove is the id of the newest finished move of this guest, "" if none.
	LastMove string `json:"last_move"`
	// FailedMoves counts moves in a row that did not end in moved.
	FailedMoves int `json:"failed_moves"`
	// DiskHost is the only host that has what a guest with a local disk wrote
	// last; "" when it has no local disk or has never run.
	DiskHost string `json:"disk_host,omitempty"`
	// Replica of the local disks on another host.
	Replica Replica `json:"replica,omitzero"`
	// Isolation is in force for the copies that exist. It follows WhenIsolated, which was
	// last changed at IsolationIndex; see AcceptIsolation.
	Isolation      Isolation `json:"isolation,omitempty"`
	IsolationIndex uint64    `json:"isolation_index,omitempty"`
	// Definition is what the guest is started from, entered at State.Index Defined.
	// Running is that of the copies which exist, and
	// RunningMiB their memory, where they are of an earlier one.
	Definition string `json:"definition,omitempty"`
	Defined    uint64 `json:"defined,omitempty"`
	Running    string `json:"running,omitempty"`
	RunningMiB int    `json:"running_mib,omitempty"`
	// RunningDevice: the copies that exist have a device of their host, whatever HostDevice says
	// of the next one.
	RunningDevice bool `json:"running_device,omitempty"`
	// RunningLocalDisk: the copies of that earlier definition have a local disk.
	RunningLocalDisk bool `json:"running_local_disk,omitempty"`
	// StopUpTo: copies up to this epoch are ordered to end, and the guest to start anew.
	// GraceMs is how long a copy that is ordered to end may take to shut itself down.
	StopUpTo uint64 `json:"stop_up_to,omitempty"`
	GraceMs  int    `json:"grace_ms,omitempty"`
	// Pause is the last order to pause or to run on: see Paused.
	Pause Pause `json:"pause,omitzero"`
	// StartFailedOn hosts could not start it since it was defined or ordered to start: others are preferred.
	StartFailedOn []string `json:"start_failed_on,omitempty"`
	// Variables are the guest's UEFI variables, compressed, as host VariablesOf said last.
	Variables   []byte `json:"variables,omitempty"`
	VariablesOf string `json:"variables_of,omitempty"`
}

// GuestSpec is the part of a guest's configuration that the replicated state decides by.
type GuestSpec struct {
	Name string `json:"name"`
	// MemoryMiB of guest memory, in MiB.
	MemoryMiB int `json:"memory_mib"`
	// Group is the redundancy group; "" when the guest has no partner.
	Group string `json:"group"`
	// BudgetMs is the hard downtime budget of a planned move, in milliseconds.
	BudgetMs int `json:"budget_ms"`
	// Preferred host for a first start; "" when none.
	Preferred string `json:"preferred"`
	// LocalDisk: it writes to a disk that only its own host reaches.
	LocalDisk bool `json:"local_disk,omitempty"`
	// HostDevice: it has a device of its host, and cannot move while it runs.
	HostDevice bool `json:"host_device,omitempty"`
	// WhenIsolated says what the guest does on a host that reaches no quorum.
	WhenIsolated Isolation `json:"when_isolated,omitempty"`
	// Hypervisor that it is made for, as Host.Hypervisor.
	Hypervisor string `json:"hypervisor,omitempty"`
}

// Phase of a move in progress.
type Phase string

const (
	Preparing Phase = "preparing" // the destination creates its copy
	Ready     Phase = "ready"     // the source may run its gateway
	InDoubt   Phase = "in-doubt"  // COMMIT was sent, RUNNING did not come back
	Finished  Phase = "finished"
)

// Outcome of a move.
type Outcome string

const (
	Moved      Outcome = "moved"       // runs at the destination
	RolledBack Outcome = "rolled-back" // was stopped for a moment, runs on at the source
	Refused    Outcome = "refused"     // never stopped, runs on at the source
	Failed     Outcome = "failed"      // never switched; see the reason
)

// Move of a guest from one host to another.
type Move struct {
	ID    string `json:"id"`
	Guest string `json:"guest"`
	From  string `json:"from"`
	To    string `json:"to"`
	// Epoch under which the destination's copy is created.
	Epoch uint64 `json:"epoch"`
	// Index is State.Index when the move began.
	Index    uint64 `json:"index"`
	BudgetMs int    `json:"budget_ms"`
	Phase    Phase  `json:"phase"`
	// Addresses at which the destination's gateway listens, from Ready on.
	Addresses []string   `json:"addresses,omitempty"`
	Cause     plan.Cause `json:"cause"`
	// Retry is true if the move repeats one that a LAN failure ended.
	Retry bool `json:"retry,omitempty"`
	// Reason is the user's comment or the leader's explanation. No code reads it.
	Reason string    `json:"reason"`
	By     Requester `json:"by"`
	// Force: an ENGINEER takes it on himself that a partner is not proved healthy. For the
	// source, which looks at the partner before the stop; no rule of the log reads it.
	Force bool `json:"force,omitempty"`
	// Outcome and Why are set when the move is Finished. Late says that the
	// log had to decide after COMMIT, so that the budget was missed.
	Outcome       Outcome `json:"outcome,omitempty"`
	OutcomeReason string  `json:"outcome_reason,omitempty"`
	Late          bool    `json:"late,omitempty"`
	// Generation at the end of the move, see State.
	Generation uint64 `json:"generation,omitempty"`
}

// NewState returns the state before the first command.
func NewState() State {
	return State{
		Version: StateVersion,
		Level:   1,
		Hosts:   map[string]Host{},
		Guests:  map[string]Guest{},
		Moves:   map[string]Move{},
	}
}

// Clone returns a deep copy: a State is handed to readers on other goroutines
// while the log goes on.
func (s State) Clone() State {
	s.Hosts = maps.Clone(s.Hosts)
	s.Moves = maps.Clone(s.Moves) // Move.Addresses is never written in place
	s.Guests = maps.Clone(s.Guests)
	for name, g := range s.Guests {
		g.MayRun = maps.Clone(g.MayRun)
		s.Guests[name] = g
	}
	// Full slice expressions: a later append copies instead of writing into
	// the array that this value shares.
	s.PastMoves = s.PastMoves[:len(s.PastMoves):len(s.PastMoves)]
	s.Events = s.Events[:len(s.Events):len(s.Events)]
	return s
}

// FindMove returns the move with that id, in progress or remembered.
func (s State) FindMove(id string) (Move, bool) {
	for _, m := range s.Moves {
		if m.ID == id {
			return m, true
		}
	}
	for _, m := range s.PastMoves {
		if m.ID == id {
			return m, true
		}
	}
	return Move{}, false
}
