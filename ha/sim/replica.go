package sim

import (
	"strings"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Feature levels of two releases. Hosts are updated one by one. The new release is imaginary: the simulator pretends
// that a SetPower with newReleaseGraceMs came with it.
const (
	oldRelease = replicated.MaxLevel
	newRelease = replicated.MaxLevel + 1

	newReleaseGraceMs = 1234
)

// applyAs applies an entry as the given release would. It treats a command as empty, and so refuses it, if the
// command needs a higher feature level than the release or the site has.
func applyAs(release int, s replicated.State, e *entry) (replicated.State, replicated.Result) {
	c, level := e.command, e.command.Level()
	if c.SetPower != nil && c.SetPower.GraceMs == newReleaseGraceMs {
		level = newRelease
	}
	if level > release || level > s.Level {
		c = replicated.Command{By: c.By, Term: c.Term}
	}
	return replicated.ApplyEntry(s, c, e.term)
}

// entriesAfterSnapshot is how many Raft entries a host applies to its own state after it restored a snapshot. An
// incomplete snapshot then shows as a difference from the other hosts' state.
const entriesAfterSnapshot = 30

// follow applies entries to a host's own state, which was restored from a snapshot, using the host's release.
func (l *raftLog) follow(h *host, upTo int) replicated.State {
	own := *h.raft.replica
	for _, e := range l.entries[h.raft.applied:upTo] {
		if own.Level > h.release {
			l.w.leftBehind(h)
			h.raft.replica = &own
			return own // the host's release is too old, so it stops applying entries
		}
		own, _ = applyAs(h.release, own, e)
	}
	l.w.check.agree(h, own, l.states[upTo])
	h.raft.followed += upTo - h.raft.applied
	h.raft.replica = &own
	if h.raft.followed > entriesAfterSnapshot && h.release == newRelease {
		h.raft.replica = nil
	}
	return own
}

// leftBehind schedules an update for a host whose release does not support the site's feature level. Such a host was
// not a member when the level was raised.
func (w *World) leftBehind(h *host) {
	if h.raft.behind {
		return
	}
	h.raft.behind = true
	w.after(w.between(time.Second, 5*time.Second), func() {
		h.raft.behind, h.release = false, newRelease
		if h.d != nil {
			h.endDaemon()
			h.startDaemon()
		}
	})
}

// raiseLevel makes the leader propose the new feature level without waiting. Apply must refuse it while any host lacks
// support for that level.
func (w *World) raiseLevel() {
	if h := w.log.leader; h != nil && h.d != nil {
		h.d.submit(replicated.Command{By: replicated.Requester{Name: h.name, Role: replicated.RoleHost},
			SetLevel: &replicated.SetLevel{Level: newRelease}}, true, func(bool, replicated.Result) {})
	}
}

// follows checks that every member supports a newly raised feature level. It ignores a machine that was replaced.
func (c *checker) follows(s replicated.State) {
	for _, h := range c.w.hosts {
		known, is := s.Hosts[h.name]
		admitted := known.Boot == "" || strings.HasPrefix(known.Boot, h.machine+"-")
		if is && s.Level > h.release && admitted && known.Service != plan.Removed {
			c.fail("the site was raised to feature level %d, but host %s supports only %d", s.Level, h.name, h.release)
		}
	}
}
