package monitor

import (
	"slices"
	"time"

	"bumpless/appliance/config"
	"bumpless/ha/agent"
	"bumpless/watchdog/deadline"
)

// instance is what a Supervisor remembers of one instance on this host. Its methods are pure.
type instance struct {
	epoch uint64
	pid   int
	// booting is true from a start until the guest is in order for the first time, or its boot time has passed.
	booting  bool
	bootedAt time.Duration // when the boot began, as far as this daemon knows
	// answered is the hypervisor's last answer about the instance, and answeredAt its time.
	answered   agent.Status
	answeredAt time.Duration
}

// signs are the signs of life of an instance at one moment.
type signs struct {
	streams []deadline.Result
	beat    deadline.Result
	hasBeat bool
}

// maxUnclear is how long a hypervisor may fail to answer before that is reported. A busy monitor is no fault.
const maxUnclear = 5 * time.Second

func newInstance(c agent.Observed, def config.Guest, now time.Duration) *instance {
	return &instance{
		epoch:      c.Epoch,
		pid:        c.PID,
		booting:    c.Status != agent.Incoming && (def.HeartbeatMs > 0 || def.Publishes()),
		bootedAt:   now,
		answered:   c.Status,
		answeredAt: now,
	}
}

// is reports whether in describes c. in may be nil.
func (in *instance) is(c agent.Observed) bool {
	return in != nil && in.epoch == c.Epoch && in.pid == c.PID
}

// status returns the run state to report to other hosts.
func (in *instance) status(c agent.Observed, now time.Duration) agent.Status {
	if c.Status == agent.Unclear && now-in.answeredAt < maxUnclear {
		return in.answered
	}
	return c.Status
}

func (in *instance) update(c agent.Observed, def config.Guest, s signs, now time.Duration) {
	if c.Status != agent.Unclear {
		in.answered, in.answeredAt = c.Status, now
	}
	// A frame from before the boot proves nothing, although its stream is on time until its deadline.
	waits := func(r deadline.Result) bool {
		return r.Frames == 0 || r.Overdue || r.State == deadline.Unknown || r.Silence >= now-in.bootedAt
	}
	if !slices.ContainsFunc(s.streams, waits) && (def.HeartbeatMs == 0 || s.hasBeat && !waits(s.beat)) ||
		now-in.bootedAt >= def.BootTimeout() {
		in.booting = false
	}
}
