package sim

import (
	"fmt"
	"time"

	"bumpless/ha/replicated"
)

// diskBook holds, by guest, the newest acknowledged write that must not be lost.
type diskBook map[string]*content

// acknowledges records that a write of p has completed for its guest.
func (c *checker) acknowledges(p *proc, write *content) {
	write.acknowledged, c.diskBook[p.guest] = true, write
	c.w.Stats.Writes++
	c.proved(c.w.log.state().Guests[p.guest])
}

// proved checks that a proved replica has every acknowledged write, even if this run never starts the guest on it.
func (c *checker) proved(g replicated.Guest) {
	if !g.Replica.Proved {
		return
	}
	if i := c.w.host(g.Replica.Host).image(g.Name); !i.damaged && !i.data.has(c.diskBook[g.Name]) {
		c.fail("the proved replica of %s on %s lacks the acknowledged write %d", g.Name, g.Replica.Host,
			c.diskBook[g.Name].writes)
	}
}

// runsOnDisk checks that p, whose vCPUs start to run, has every acknowledged write of its guest.
func (c *checker) runsOnDisk(p *proc) {
	if _, local := c.w.disks[p.guest]; !local {
		return
	}
	switch data, newest := p.h.image(p.guest).data, c.diskBook[p.guest]; {
	case data == nil:
		c.fail("%s runs on %s on a missing or unfinished image", p, p.h.name)
	case !data.has(newest):
		c.fail("%s runs on %s without the acknowledged write %d", p, p.h.name, newest.writes)
	}
}

// mirrors checks that the replica on host to has all earlier writes when it receives the write in progress of p.
func (c *checker) mirrors(p *proc, to *host) {
	if to.image(p.guest).data != p.mirror.pending.before {
		c.fail("write %d of %s goes to an image on %s that differs from its own", p.mirror.pending.writes, p, to.name)
	}
}

// overwrites checks that the image on host to has no acknowledged write that the image of p lacks.
func (c *checker) overwrites(p *proc, to *host) {
	newest := to.image(p.guest).data
	for newest != nil && !newest.acknowledged {
		newest = newest.before
	}
	if !p.h.image(p.guest).data.has(newest) {
		c.fail("%s overwrites the image on %s, which has the acknowledged write %d", p, to.name, newest.writes)
	}
}

// refused checks that a start is refused only on an image that is damaged. Crashes alone must not strand a guest.
func (c *checker) refused(h *host, guest string, fault *replicated.DiskFault) {
	c.w.Stats.RefusedImages++
	if !h.image(guest).damaged {
		c.fail("%s refuses its intact image of %s: %v", h.name, guest, fault)
	}
}

// waits checks that a write of an instance that runs without a lease does not wait much longer than its limit.
func (c *checker) waits(p *proc) {
	const slack = 3 * time.Second
	known := p.exemptKnown != 0 && p.h.up() && p.h.d.slow == 0 &&
		c.w.now-max(p.exemptKnown, p.h.d.born, p.h.d.awake) > slack
	if p.exempt && known && c.w.now-p.mirror.since > writeLimit+slack {
		c.fail("a write of %s, which runs without a lease, has waited for %v", p, c.w.now-p.mirror.since)
	}
}

// appliedToDisks checks an accepted command. Only a user's command may give up acknowledged writes, with one exception:
// the destination of a lost move may have written without a quorum or a mirror. Its image must not be overwritten.
func (c *checker) appliedToDisks(before, after replicated.State, cmd replicated.Command) {
	s := &c.w.Stats
	switch {
	case cmd.UseReplica != nil:
		delete(c.diskBook, cmd.UseReplica.Guest)
		s.ReplicasUsed++
	case cmd.AdoptDisks != nil:
		delete(c.diskBook, cmd.AdoptDisks.Guest)
		s.DisksAdopted++
	case cmd.ConfirmDisks != nil:
		c.w.host(cmd.ConfirmDisks.Host).image(cmd.ConfirmDisks.Guest).vouched = cmd.ConfirmDisks.Generation
	case cmd.ReportReplica != nil && cmd.ReportReplica.InSync:
		c.w.host(cmd.ReportReplica.To).image(cmd.ReportReplica.Guest).vouched = cmd.ReportReplica.Generation
	case cmd.Assign != nil:
		if was := before.Guests[cmd.Assign.Guest].DiskHost; was != "" && was != cmd.Assign.To {
			s.Takeovers++
		}
	}
	for _, name := range siteGuests {
		was, g := before.Guests[name], after.Guests[name]
		if !g.LocalDisk {
			continue
		}
		m, moved := before.Moves[name]
		if _, moves := after.Moves[name]; moved && !moves {
			source := c.w.host(m.From).image(name)
			if g.DiskHost == m.To {
				s.DiskMoves++
				source.vouched = min(source.vouched, was.Disks.Generation)
			} else if (was.OutlivesWaiting() || !m.Replicate) && source.data != nil && c.diskBook[name].has(source.data) {
				c.diskBook[name] = source.data
			}
		}
		c.proved(g)
		if len(was.MayRun) > 0 && len(g.MayRun) == 0 {
			c.w.maybeAssignToReplica(g)
		}
		if r := cmd.RemoveHost; r != nil && was.DiskHost == r.Host && g.DiskHost == r.Host && before.IsMember(r.Host) {
			c.fail("host %s is removed with the only current image of %s", r.Host, name)
		}
	}
}

// notReplicated describes a guest whose replica is not ready or whose writes wait, or returns "".
func (c *checker) notReplicated() string {
	for _, name := range siteGuests {
		if g := c.w.log.state().Guests[name]; g.Replicate && !g.ReplicaReady() {
			return fmt.Sprintf("the replica of guest %s is %+v", name, g.Replica)
		}
		for _, p := range c.running(name) {
			if p.mirror.pending != nil && c.w.now-p.mirror.since > writeLimit {
				return fmt.Sprintf("a write of %s waits", p)
			}
		}
	}
	return ""
}
