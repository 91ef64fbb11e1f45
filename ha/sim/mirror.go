package sim

import (
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// This file models guests' writes and appliance/daemon/storage/replication.

const (
	writeInterval = 150 * time.Millisecond
	// replicaTimeout is how long a write waits for the replica before the host reports the replica as out of sync.
	replicaTimeout = 600 * time.Millisecond
	// writeLimit is how long a write of an instance that runs without a lease waits for that report.
	writeLimit = 2 * time.Second
	// copyLimit is how long a move waits for its destination's replica.
	copyLimit = 5 * time.Second
)

// mirror is the state of an instance's mirror job. It survives the daemon.
type mirror struct {
	to *host
	// connected is the replica's lineage when the mirror was connected. The mirror cannot continue with another lineage.
	connected lineage
	// forwards is true if the replica has every acknowledged write, and further writes wait for it.
	forwards   bool
	lost       bool   // the replica has failed, so writes wait until the host may write alone
	generation uint64 // the generation of the replica's mark

	pending *content // the write in progress, or nil
	since   time.Duration
}

// lineage changes when the host of an image boots, and when an instance on that host writes to the image.
type lineage struct{ boot, ownWrites int }

func (h *host) lineage(guest string) lineage { return lineage{h.boots, h.image(guest).ownWrites} }

// continues reports whether the mirror of p can write to its replica without a resynchronisation.
func (p *proc) continues() bool { return p.mirror.to.lineage(p.guest) == p.mirror.connected }

// keeper holds a daemon's knowledge of its mirrors.
type keeper struct {
	caughtUpAt uint64           // the State.Index at which the daemon first caught up, or 0
	reportedAt map[*proc]uint64 // see replicated.Writer.ReportedAt
	last       map[string]*proc // by guest: the instance that the daemon mirrored last
	copies     map[string]time.Duration
}

func newKeeper() keeper {
	return keeper{reportedAt: map[*proc]uint64{}, last: map[string]*proc{}, copies: map[string]time.Duration{}}
}

// writeDisks lets each running guest with a local disk begin a write, and advances the writes in progress.
func (w *World) writeDisks() {
	for _, h := range w.hosts {
		for _, p := range h.procs {
			if _, local := w.disks[p.guest]; local && !p.void && w.now >= h.asleep {
				p.write()
			}
		}
	}
}

func (p *proc) write() {
	w, m, i := p.h.w, &p.mirror, p.h.image(p.guest)
	if m.pending == nil {
		if p.status != agent.Running || w.chance(0.3) {
			return
		}
		i.data = &content{before: i.data, writes: i.data.writes + 1}
		i.ownWrites++
		m.pending, m.since = i.data, w.now
	}
	if m.forwards && !m.lost && p.reaches(m.to) && p.continues() && p.treatment(m.to) == replicated.Resynchronise {
		w.check.mirrors(p, m.to)
		m.to.image(p.guest).data = m.pending
	} else if m.forwards {
		m.lost = m.lost || w.now-m.since > replicaTimeout
		if !m.lost || !p.mayWriteAlone() {
			w.check.waits(p)
			return
		}
		w.logf(p.h.name, "%s writes without its replica", p)
		if m.forwards = false; w.log.state().Guests[p.guest].Replica.InSync {
			w.Stats.UnreportedWrites++
		}
	}
	w.check.acknowledges(p, m.pending)
	m.pending = nil
}

// mayWriteAlone reports whether the daemon, or the holder in its place, lets a write complete without the replica.
func (p *proc) mayWriteAlone() bool {
	d, waited := p.h.d, p.mirror.pending != nil && p.h.w.now-p.mirror.since > writeLimit
	if !p.h.up() {
		return p.exempt && waited
	}
	summary := d.agent.Summary(p.h.clock())
	reportedAt, reported := d.reportedAt[p]
	if !reported && p.born < d.born {
		reportedAt = d.caughtUpAt
	}
	return d.agent.State().MayWriteAlone(replicated.Writer{
		Host:  p.h.name,
		Guest: p.guest,
		Epoch: p.epoch,
		RunsIsolated: slices.ContainsFunc(summary.Instances, func(c agent.Observed) bool {
			return c.Guest == p.guest && c.Epoch == p.epoch && c.RunsIsolated
		}),
		Waited:     waited,
		CaughtUp:   d.caughtUpAt != 0,
		ReportedAt: reportedAt,
	})
}

// reaches reports whether host to accepts a write of p. It must know of everything that p's host knows, and must not
// use the image itself.
func (p *proc) reaches(to *host) bool {
	w := p.h.w
	if !p.h.up() || !to.up() || !w.net.linked(p.h, to) || w.now < to.replicasFailUntil {
		return false
	}
	theirs := to.d.agent.State()
	g := theirs.Guests[p.guest]
	return theirs.Index >= p.h.d.agent.State().Index && g.Owner == p.h.name && g.Instance == p.epoch &&
		!theirs.MayHaveArrived(p.guest, to.name, to.d.agent.Summary(to.clock()).BootIndex) &&
		!slices.ContainsFunc(to.procs, func(o *proc) bool { return o.guest == p.guest && o.loaded })
}

func (p *proc) treatment(to *host) replicated.Treatment {
	return to.d.agent.State().Guests[p.guest].MayOverwrite(to.name, diskPath(p.guest), to.image(p.guest).Image)
}

// keepDisks is the loop of the daemon's services that keep marks and replicas.
func (d *daemon) keepDisks() {
	d.after(d.h.w.often(200*time.Millisecond, 2*time.Second), d.keepDisks)
	summary, s := d.agent.Summary(d.h.clock()), d.agent.State()
	if d.caughtUpAt == 0 && summary.Leased && summary.Index >= summary.NeedIndex {
		d.caughtUpAt = summary.Index
	}
	if d.caughtUpAt == 0 {
		return
	}
	for _, name := range siteGuests {
		g := s.Guests[name]
		if !g.LocalDisk {
			continue
		}
		d.keepMarks(g, summary.Instances)
		if p := d.h.find(name, g.Instance); p != nil && g.Owner == d.h.name && !p.void {
			d.last[name] = p
			d.keepReplica(s, g, p)
		} else if p := d.last[name]; p != nil && len(g.MayRun) == 0 && p.epoch == g.Instance && p.shutDown &&
			p.mirror.complete() && g.Replicate && g.AwaitsSyncReport(p.mirror.to.name) {
			d.reportReplica(g, p, p.mirror.to, true)
		}
	}
}

// complete reports whether the replica has every write.
func (m mirror) complete() bool { return m.forwards && !m.lost && m.pending == nil }

// keepReplica advances the mirror of p, the current instance of g.
func (d *daemon) keepReplica(s replicated.State, g replicated.Guest, p *proc) {
	m, to := &p.mirror, d.place(s, g)
	if m.forwards && (m.to != to || !p.continues()) {
		m.lost = true
	}
	switch {
	case m.forwards && !m.lost:
		if g.AwaitsSyncReport(to.name) {
			d.reportedAt[p] = s.Index
			d.reportReplica(g, p, to, true)
		}
	case g.Replica.InSync || m.forwards && !p.mayWriteAlone():
		if of := d.h.w.host(g.Replica.Host); of != nil {
			d.reportReplica(g, p, of, false)
		} else {
			d.reportReplica(g, p, m.to, false)
		}
	case to != nil && g.Replica.Host != to.name:
		d.reportReplica(g, p, to, false)
	default:
		m.forwards = false
		if to != nil {
			d.job("resynchronise/"+g.Name, func(end func()) { d.resynchronise(p, to, end) })
		}
	}
}

// place returns the host that should have g's replica, or nil.
func (d *daemon) place(s replicated.State, g replicated.Guest) (to *host) {
	if m, moving := s.Moves[g.Name]; moving {
		return d.h.w.host(m.To)
	}
	for _, h := range d.h.w.hosts {
		able := g.Replicate && h != d.h && h.role == replicated.Server && s.Hosts[h.name].Service == plan.InService
		if able && (to == nil || h.name == g.Replica.Host) {
			to = h
		}
	}
	return to
}

func (d *daemon) reportReplica(g replicated.Guest, p *proc, to *host, inSync bool) {
	c := replicated.ReportReplica{Host: d.h.name, Guest: g.Name, To: to.name, InSync: inSync, Epoch: g.Epoch,
		PrevIndex: g.Replica.Index, Stopped: len(g.MayRun) == 0}
	key := "stale/"
	if inSync {
		key, c.Generation = "in-sync/", p.mirror.generation
	}
	d.report(key+g.Name, replicated.Command{ReportReplica: &c})
}

// resynchronise copies the disk of p to another host. An interrupted copy leaves an existing replica as it was.
func (d *daemon) resynchronise(p *proc, to *host, end func()) {
	w, boot := d.h.w, to.boots
	if !p.reaches(to) {
		end()
		return
	}
	switch p.treatment(to) {
	case replicated.KeepCurrent, replicated.KeepUnmarked:
		end()
		return
	case replicated.SetAside:
		w.logf(to.name, "sets its image of %s aside", p.guest)
		w.Stats.SetAside++
		fallthrough
	case replicated.Create:
		disk, _ := to.d.agent.State().Guests[p.guest].Disks.Find(diskPath(p.guest))
		to.images[p.guest] = &image{Image: replicated.Image{Exists: true, ID: disk.ID, Incomplete: true}, damaged: true}
	}
	d.after(w.often(300*time.Millisecond, 3*time.Second), func() {
		defer end()
		s := d.agent.State()
		if g := s.Guests[p.guest]; p.status == "" || p.mirror.forwards || d.place(s, g) != to || to.boots != boot ||
			!p.reaches(to) || p.treatment(to) != replicated.Resynchronise {
			return
		}
		i := to.image(p.guest)
		w.check.overwrites(p, to)
		i.mark(p.guest, s.Guests[p.guest].Disks)
		i.data = d.h.image(p.guest).data
		p.mirror = mirror{to: to, connected: to.lineage(p.guest), forwards: true, generation: i.Generation}
		w.logf(to.name, "has a complete replica of %s with generation %d", p, i.Generation)
	})
}

// expectMove ends a move whose destination does not get a replica in time.
func (d *daemon) expectMove(m replicated.Move) {
	since, waits := d.copies[m.ID]
	switch {
	case d.agent.State().DisksReady(m):
		delete(d.copies, m.ID)
	case !waits:
		d.copies[m.ID] = d.h.w.now
	case d.h.w.now-since > copyLimit:
		d.post(agent.MoveResult{Move: m.ID, Outcome: plan.Failed, Why: "the disks were not copied"})
	}
}

// reverseMirror runs at the switchover, with the guest stopped on the source. It reports whether the destination has
// every write, and if so makes the destination's instance mirror its writes back.
func (g *migration) reverseMirror() bool {
	from, to := g.instance(), g.peer.instance()
	if _, local := g.h.w.disks[g.move.Guest]; !local {
		return true
	}
	if from == nil || to == nil || !from.mirror.complete() || from.mirror.to != to.h || !from.continues() {
		return false
	}
	if g.move.Replicate {
		to.mirror = mirror{to: g.h, connected: g.h.lineage(from.guest), forwards: true,
			generation: g.h.image(from.guest).Generation}
	}
	return true
}
