package sim

import (
	"fmt"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// longestJob is the longest delay before a job starts on a host without faults.
const longestJob = 300 * time.Millisecond

// job runs do after a random delay, unless a job with the same key is in progress. do must call end when it finishes.
func (d *daemon) job(key string, do func(end func())) {
	if d.jobs[key] {
		return
	}
	d.jobs[key] = true
	pause := d.h.w.often(3*time.Millisecond, longestJob)
	if d.h.onEdge() && d.h.w.chance(0.3) {
		pause = d.h.w.between(0, d.h.timing().Lease) // delay between the agent's decision and its execution
	}
	pause, d.pause = pause+d.pause, 0
	if pause > longestJob {
		d.holds = max(d.holds, d.h.w.now+pause)
	}
	d.after(pause, func() { do(func() { delete(d.jobs, key) }) })
}

// do performs one agent action in the same way as appliance/daemon.
func (d *daemon) do(a agent.Action) {
	key := a.Key()
	switch a := a.(type) {
	case agent.Permit:
		d.renew(a)
	case agent.AskLease:
		if d.h.dog.broken || d.watchdogTooSlow() || d.h.w.now < d.h.mutedUntil {
			break // a host without a working watchdog must not run guests
		}
		d.asked[a.AskedAt] = d.h.w.now
		d.job(key, func(end func()) { d.askLease(a, end) })
	case agent.GrantLease:
		d.answerLease(a.Host,
			agent.LeaseReply{AskedAt: a.AskedAt, Granted: true, Index: a.Index, Terms: a.Terms, Log: a.Log})
	case agent.RefuseLease:
		d.answerLease(a.Host, agent.LeaseReply{AskedAt: a.AskedAt})
	case agent.StartGuest:
		d.h.w.maybeDelayStart(d)
		d.job(key, func(end func()) { d.start(a.Guest, a.Epoch, a.NotAfter, false, func(string) { end() }) })
	case agent.StartAlone:
		d.job(key, func(end func()) { d.startAlone(a, end) })
	case agent.StoreClaim:
		d.job(key, func(end func()) { d.storeClaim(a, end) })
	case agent.Probe:
		d.job(key, func(end func()) { d.probe(a, end) })
	case agent.KillGuest:
		if a.Fault != "" {
			d.h.w.check.killsFailed(d, a)
		}
		d.job(key, func(end func()) {
			d.h.kill(a.Guest, a.Epoch)
			end()
			d.observe(func() {})
		})
	case agent.ShutDownGuest:
		d.job(key, func(end func()) { d.shutDown(a, end) })
	case agent.SetIsolation:
		d.h.w.check.exemptionEnds(d, a)
		d.job(key, func(end func()) {
			if p := d.h.find(a.Guest, a.Epoch); p != nil && d.h.w.chance(0.95) {
				p.exempt, p.exemptAt = a.Run, d.h.w.now
			}
			end()
			d.post(agent.IsolationSet{Guest: a.Guest})
			d.observe(func() {})
		})
	case agent.ResumeSource:
		d.job(key, func(end func()) { d.resume(a, end) })
	case agent.PrepareIncoming:
		d.h.w.maybeDelayStart(d)
		d.job(key, func(end func()) { d.prepare(a, end) })
	case agent.ExpectMove:
		d.expectMove(a.Move)
	case agent.RunMove:
		d.job(key, func(end func()) { d.runMove(a, end) })
	case agent.RunStandby:
		d.job(key, func(end func()) {
			if d.agent.State().HasMoveOrStandby(a.Move) {
				d.runMigration(a.Move, source, a.Epoch).standby = true
			} else {
				d.post(agent.MoveResult{Move: a.Move.ID, Outcome: plan.Failed, Why: "the standby has ended"})
			}
			end()
		})
	case agent.AllowStop:
		if g := d.gates[a.Move]; g != nil {
			g.later(time.Millisecond, g.stop)
		}
	case agent.AbortMove:
		d.job(key, func(end func()) { d.abort(a, end) })
	case agent.Propose:
		d.h.w.check.proposed(a.Command)
		d.job(key, func(end func()) { d.propose(a, end) })
	case agent.Fence:
		d.job(key, func(end func()) { d.fence(a, end) })
	case agent.ReadPower:
		d.job(key, func(end func()) { d.readPower(a.Host, a.AskedAt, false, end) })
	case agent.PowerDown:
		d.job(key, func(end func()) { d.powerDown(a, end) })
	case agent.SwitchOn:
		d.job(key, func(end func()) { d.switchOn(a, end) })
	default:
		panic(fmt.Sprintf("no executor for %T", a))
	}
}

// longestFork is the longest time between the last check of the lease and the creation of the process.
const longestFork = time.Second

// start creates an instance, unless another process of the guest exists on this host.
func (d *daemon) start(guest string, epoch uint64, notAfter time.Duration, incoming bool, then func(err string)) {
	w := d.h.w
	var fault *replicated.DiskFault
	refused := func() bool {
		fault = d.h.openImage(guest, d.agent.State().Guests[guest].Disks)
		return fault != nil
	}
	answer := func(err string) {
		d.post(agent.GuestStarted{Guest: guest, Epoch: epoch, Err: err, NeverRan: err != "", DiskFault: fault})
		d.observe(func() {})
		then(err)
	}
	switch {
	case d.h.anyOf(guest):
		answer("another process exists here")
	case d.h.clock() > notAfter:
		answer("the lease ran out")
	case !d.h.dog.armed: // appliance/daemon/cluster/fencing: Watchdog.MayStart
		answer("the watchdog is not armed")
	case !incoming && refused():
		answer("the image is refused")
	case !w.faultsEnded && w.chance(0.05):
		answer("QEMU does not start")
	default:
		d.fork(func() { d.h.create(guest, epoch, incoming) }, func() { answer("") })
	}
}

// fork simulates the creation of a guest's process. It calls create and then done, while the daemon holds the lock that
// shows a start in progress. The daemon may stall before it forks.
func (d *daemon) fork(create, done func()) {
	h, w, boot := d.h, d.h.w, d.h.boots
	d.starts++
	child := func() {
		// From here on the process may appear even if the daemon exits, but not after the next daemon has scanned
		// for processes, because fork and exec take only about 1 ms.
		h.forks++
		w.after(w.often(20*time.Millisecond, longestFork), func() {
			if h.boots != boot || !h.on {
				return
			}
			if h.forks--; h.d != nil && h.d != d || h.d == nil && w.chance(0.5) {
				return
			}
			create()
			d.after(w.often(50*time.Millisecond, 2*time.Second), func() {
				d.starts--
				done()
			})
		})
	}
	if stall := w.maybeStallStart(d); stall > 0 {
		d.after(stall, func() {
			h.stalledStart = w.now
			child()
		})
	} else {
		child()
	}
}

// resume simulates repeated QMP `migrate_cancel` and `cont` commands, until they succeed or the deadline passes.
func (d *daemon) resume(a agent.ResumeSource, end func()) {
	pause := d.h.w.often(10*time.Millisecond, 5*time.Second)
	if left := d.h.trueTime(a.NotAfter - d.h.clock()); d.h.onEdge() && left > 0 {
		pause = min(left-time.Microsecond, 5*time.Second)
	}
	d.after(pause, func() {
		if p := d.h.find(a.Guest, a.Epoch); p != nil && d.h.clock() <= a.NotAfter {
			p.run()
		}
		end()
		d.observe(func() {})
	})
}

// propose submits a command through the leader. It reports a failure to the agent only if the failure is certain.
func (d *daemon) propose(a agent.Propose, end func()) {
	d.after(5*time.Second, end)
	d.submit(a.Command, a.LocalOnly, func(entered bool, r replicated.Result) {
		end()
		switch {
		case !entered:
			d.post(agent.ProposalFailed{Key: a.ProposalKey})
		case !r.OK():
			d.post(agent.ProposalFailed{Key: a.ProposalKey, Code: r.Code, Why: r.Text})
		}
	})
}

func (d *daemon) submit(c replicated.Command, localOnly bool, answer func(entered bool, r replicated.Result)) {
	l := d.h.log()
	leader := d.h.w.host(d.h.raft.leader)
	switch {
	case leader == d.h || localOnly:
		if !l.propose(d.h, c, func(r replicated.Result) { answer(true, r) }) {
			answer(false, replicated.Result{})
		}
	case leader == nil || leader.name == d.h.name:
		answer(false, replicated.Result{})
	default:
		d.h.w.net.call(d, leader, func(there *daemon, back func(func())) {
			if !replicated.MayForward(there.h.log().states[there.h.raft.applied], d.h.name, c) {
				return // like a response that leaves the command's result unknown
			}
			there.submit(c, true, func(entered bool, r replicated.Result) { back(func() { answer(entered, r) }) })
		})
	}
}
