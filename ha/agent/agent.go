package agent

import (
	"maps"
	"slices"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Config is the configuration of one host's Agent.
type Config struct {
	Self string
	Role replicated.Role
	// Timing is the timing that the host saved last. It applies until a lease or the cluster state provides another.
	Timing Timing
	// Boot is the ID of this machine's current boot. See replicated.AdmitBoot.
	Boot string
	// Claims are the permissions to start guests without a quorum that are stored on this host's disk. An entry that
	// could not be read from the disk has only its Guest set.
	Claims []Claim
	// Fences is true if the site has fence devices. Only then does a Fence action produce a FenceResult.
	Fences bool
	// Wakes is the set of hosts that can be powered on remotely, and so may be powered off while they are not
	// needed. The map is never modified; SettingsChanged replaces it.
	Wakes map[string]bool
	// Level is the highest feature level that this release supports. 0 means replicated.MaxLevel.
	Level int
	// Automation selects what the leader may do without an operator.
	Automation plan.Automation
}

// Agent holds one host's local state and timers. It is a value: Step returns a new Agent and does not modify the old
// one. A restarted daemon starts over with New.
type Agent struct {
	cfg       Config
	startedAt time.Duration
	state     replicated.State

	log      logState
	lease    leaseState
	local    localState
	leader   leaderState
	watchdog watchdogState

	// restore is the set of hosts that this daemon has fenced and must power on again.
	restore map[string]bool

	// costs holds the measured cost of each guest's recent moves. The map is never modified in place.
	costs map[string]plan.MoveCost

	// sent holds the time at which each action was last emitted, by key. It limits how often an action is repeated.
	sent map[string]time.Duration
}

// leaseState is the state of this host's lease, which permits the host to run guests.
type leaseState struct {
	until time.Duration // the lease is valid while now < until
	// timing and maxWatchdogTimeout are the conditions under which the current lease was granted.
	timing             Timing
	maxWatchdogTimeout time.Duration
	lastAsk            time.Duration
	nextAsk            time.Duration
	counted            time.Duration // duration of the most recently granted lease
	asked              bool
	granted            bool // true if this daemon has been granted at least one lease
	// bootIndex is the State.Index that the leader sent with this daemon's first lease. A previous daemon on this host
	// may already have acted on Raft commands up to that index.
	bootIndex uint64
	// needIndex is the highest State.Index that a leader has sent with a lease. The host starts no guest before it has
	// applied the Raft log up to that index.
	needIndex uint64
	// lapsed is true if the lease was lost while instances were alive. The agent kills every instance that needs a
	// lease, and a new lease has no effect until all of them are dead.
	lapsed bool
	// refused is the reason why the last lease request was refused, or "" if it was granted.
	refused string
}

// localState is the state of the guest instances on this host.
type localState struct {
	seen      bool // true after the first GuestsObserved event
	seenAt    time.Duration
	instances []Observed
	guests    table[localGuest]
	moves     table[localMove] // by the ID of a move or a standby
	// unsaved is the last GuestsObserved.Unsaved, and savesLeased is whether the host had a lease then.
	unsaved     []string
	savesLeased bool
	// health is the latest measured health of this host. healthReportedAt is when the health was last proposed.
	health           plan.Health
	healthReportedAt time.Duration
}

// localGuest is what this host remembers about one guest.
type localGuest struct {
	starting start  // the pending start, whose process may already exist; its epoch is 0 if there is none
	used     uint64 // highest epoch that was started here or must never be
	// ran is the highest epoch that was seen running on this host, even if the host did not yet know of the move that
	// brought it. Such a move must not be rolled back: once the guest has run on the destination, its memory on the
	// source is outdated.
	ran       uint64
	givenUp   uint64 // epoch of an instance that another host's Placement no longer allows, or 0
	tries     tries  // consecutive start attempts
	isolation isolationChange
	claimState
	shutdown shutdown
	liveness liveness
	// savingSince is since when the report that the guest has stopped waits for a save. See awaitsSave.
	savingSince moment
}

// localMove is what this host remembers about one move or standby.
type localMove struct {
	process migration
	// seen and standbySeen are when this daemon first saw it as a move, and as a standby.
	seen, standbySeen moment
}

type start struct {
	epoch    uint64
	alone    bool // the instance needs no lease; see StartAlone
	answered bool
	at       time.Duration // time of the GuestStarted response
}

type tries struct {
	count int
	last  time.Duration
	// failed counts consecutive starts that created no instance. why is the error of the last failed start.
	failed int
	why    string
	// failedEpoch is the epoch of the last start if that has failed, and otherwise 0.
	failedEpoch uint64
	// neverRan is the epoch of the last instance, if that is known never to have run. diskFault is set if an image was
	// the cause.
	neverRan  uint64
	diskFault *replicated.DiskFault
}

// migration is the state of a migrator that this daemon runs, or ran, for a move.
type migration struct {
	started   bool
	sends     string // on the source: the guest whose memory the process sends
	standby   bool   // the process keeps a standby current, and has had no RunMove yet
	addresses []string
	asks      bool // the process asked at asksAt to stop the guest, and has no answer yet
	asksAt    time.Duration
	allowed   bool // the process may stop the guest; a cancellation no longer interrupts it
	ended     bool
	endedAt   time.Duration
	result    MoveResult
}

// known reports whether this daemon has started the process, or has learned that there is none.
func (p migration) known() bool { return p.started || p.ended }

func (p migration) alive() bool { return p.started && !p.ended }

// leaderState is the state that only the leader keeps. It is empty on other hosts.
type leaderState struct {
	leads      bool
	term       uint64
	since      time.Duration
	hosts      table[ledHost]
	guests     table[ledGuest]
	moveEnded  table[moment] // by move ID: when this leader first saw the move as finished
	levelSince time.Duration // since when all hosts support a higher feature level
	drill      drillState
	// boundUsed is the latest time at which a lease may have been granted with an earlier timing that is longer than
	// the configured one. settling is true if a SettleTiming command was proposed for the current revision.
	boundUsed time.Duration
	settling  bool
}

// ledHost is what the leader remembers about one host.
type ledHost struct {
	lastGrant moment
	inherited moment // no earlier leader has granted the host a lease since then
	// pendingGone and booting are commands that were proposed but not yet applied, or nil. Meanwhile the host gets no
	// lease, because it could start an instance while the command declares its instances dead or admits another boot.
	pendingGone  *replicated.HostGone
	booting      *replicated.AdmitBoot
	off          moment // the power query that found the host off; see knownOff
	waking       moment // when this leader started to wake the host
	healthySince moment
	load         loadState
	// prepared is since when this leader has known the request of preparedBy to prepare a drain.
	prepared   moment
	preparedBy replicated.Requester
}

// ledGuest is what the leader remembers about one guest.
type ledGuest struct {
	standbys attempts
	load     plan.Load // on the host where the guest last ran
}

// New returns the Agent for a daemon that starts at time now.
func New(cfg Config, now time.Duration) Agent {
	return Agent{
		cfg:       cfg,
		startedAt: now,
		state:     replicated.NewState(),
		lease:     leaseState{timing: cfg.Timing},
		watchdog: watchdogState{permit: Permit{
			KillAt:      now + cfg.Timing.Grace(),
			Timeout:     cfg.Timing.WatchdogTimeout,
			PetInterval: cfg.Timing.PetInterval,
		}},
		local:   localState{seen: cfg.Role == replicated.Witness, guests: loadClaims(cfg.Claims)},
		restore: map[string]bool{},
		sent:    map[string]time.Duration{},
	}
}

func (a Agent) clone() Agent {
	a.local.guests, a.local.moves = a.local.guests.clone(), a.local.moves.clone()
	a.leader.hosts, a.leader.guests = a.leader.hosts.clone(), a.leader.guests.clone()
	a.leader.moveEnded = a.leader.moveEnded.clone()
	a.restore = maps.Clone(a.restore)
	a.sent = maps.Clone(a.sent)
	return a
}

// Summary is the status of an Agent as shown to operators.
type Summary struct {
	Host   string `json:"host"`
	Leader bool   `json:"leader"`
	// Leased is true if this host holds a lease to run guests. LeaseLeft is the time until the lease expires.
	Leased    bool          `json:"leased"`
	LeaseLeft time.Duration `json:"lease_left_ns"`
	// LeaseRefused is the reason why the leader refused the last lease request, or "" if it was granted.
	LeaseRefused string `json:"lease_refused,omitempty"`
	// Lapsed is true if the lease was lost and instances are still being killed.
	Lapsed    bool       `json:"lapsed"`
	Instances []Observed `json:"instances"`
	// Listed is false until the host has listed its instances for the first time.
	Listed bool `json:"listed"`
	// LastLeaseAge is the time since each server's last lease grant, or since the election if the server has had
	// none. It is set only on the leader.
	LastLeaseAge map[string]time.Duration `json:"last_lease_age_ns,omitempty"`
	// Index is the State.Index that the agent has applied. NeedIndex is the index that its lease requires.
	Index, NeedIndex uint64
	// CaughtUp is true if this daemon has been granted a lease, and has applied the Raft log up to NeedIndex.
	CaughtUp bool `json:"-"`
	// BootIndex is the State.Index of this daemon's first lease, or 0. An earlier daemon may have acted on the commands
	// up to that index.
	BootIndex uint64 `json:"-"`
}

// Summary returns the agent's status at time now.
func (a Agent) Summary(now time.Duration) Summary {
	v := Summary{
		Host:         a.cfg.Self,
		Leader:       a.leader.leads,
		Leased:       a.leased(now),
		LeaseRefused: a.lease.refused,
		Lapsed:       a.lease.lapsed,
		Instances:    append([]Observed(nil), a.local.instances...),
		Listed:       a.local.seen,
		Index:        a.state.Index,
		NeedIndex:    a.lease.needIndex,
		CaughtUp:     a.caughtUp(),
		BootIndex:    a.lease.bootIndex,
	}
	if v.Leased {
		v.LeaseLeft = a.lease.until - now
	}
	if a.leader.leads {
		v.LastLeaseAge = map[string]time.Duration{}
		for name, h := range a.state.Hosts {
			if h.Role == replicated.Server {
				v.LastLeaseAge[name] = a.sinceLastGrant(now, name)
			}
		}
	}
	return v
}

// State returns the latest cluster state that the agent has received.
func (a Agent) State() replicated.State { return a.state }

// leased reports whether this host holds a valid lease at time now.
func (a *Agent) leased(now time.Duration) bool { return a.lease.granted && now < a.lease.until }

// caughtUp reports whether this host has applied every command that the leader had applied when it granted the lease.
func (a *Agent) caughtUp() bool {
	return a.lease.granted && a.state.Site.ID == a.log.ID && a.state.Index >= a.lease.needIndex
}

// mayStart reports whether this host may create an instance at time now. It returns false just before the lease
// expires, because the new instance would only be killed.
func (a *Agent) mayStart(now time.Duration) bool {
	return now+a.lease.timing.PetInterval < a.guardedUntil() && !a.lease.lapsed && a.caughtUp() && a.local.seen
}

// needsLease reports whether this host has, or may have, an instance that must not outlive the lease.
func (a *Agent) needsLease() bool {
	for _, g := range a.local.guests {
		if g.starting.epoch != 0 && !g.starting.alone {
			return true
		}
	}
	return !a.local.seen || slices.ContainsFunc(a.local.instances, func(c Observed) bool { return !c.RunsIsolated })
}

// observed returns the local instance of the guest with the given epoch.
func (a *Agent) observed(guest string, epoch uint64) (Observed, bool) {
	for _, c := range a.local.instances {
		if c.Guest == guest && c.Epoch == epoch {
			return c, true
		}
	}
	return Observed{}, false
}

// anyInstance reports whether any process of the guest exists, or may exist, on this host.
func (a *Agent) anyInstance(guest string) bool {
	if a.local.guests.get(guest).starting.epoch != 0 {
		return true
	}
	for _, c := range a.local.instances {
		if c.Guest == guest {
			return true
		}
	}
	return false
}

// migrationAlive reports whether this daemon started a migrator for the move that has not yet exited.
func (a *Agent) migrationAlive(move string) bool {
	return a.local.moves.get(move).process.alive()
}

// useEpoch records that this host must not create another instance of the guest with this or a lower epoch.
func (a *Agent) useEpoch(guest string, epoch uint64) {
	g := a.local.guests.edit(guest)
	g.used = max(g.used, epoch)
}

func (a *Agent) requester() replicated.Requester {
	return replicated.Requester{Name: a.cfg.Self, Role: replicated.RoleHost}
}
