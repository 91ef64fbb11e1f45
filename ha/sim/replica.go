package sim

import (
	"strings"
	"time"

	"bumpless/ha/replicated"
)

// Feature levels of two releases. Hosts are updated one by one. The new release is imaginary: the simulator pretends
// that SetPause came with it.
const (
	oldRelease = replicated.MaxLevel
	newRelease = replicated.MaxLevel + 1
)

// applyAs applies an entry as a release does. A command that is newer than the release is empty to it. A command
// that is newer than the site's level is refused, like an empty one.
func applyAs(release int, s replicated.State, e *entry) (replicated.State, replicated.Result) {
	c, level := e.command, e.command.Level()
	if c.SetPause != nil {
		level = newRelease
	}
	if level > release || level > s.Level {
		c = replicated.Command{By: c.By, Term: c.Term}
	}
	return replicated.ApplyEntry(s, c, e.term)
}

// enough entries show that a snapshot was whole.
const enough = 30

// follow applies the entries on a host's own state, which began as a snapshot, as its
// release understands them.
func (l *raftLog) follow(h *host, upTo int) replicated.State {
	own := *h.raft.replica
	for _, e := range l.entries[h.raft.applied:upTo] {
		if own.Level > h.release {
			l.w.leftBehind(h)
			h.raft.replica = &own
			return own // it stops applying, and says so
		}
		own, _ = applyAs(h.release, own, e)
	}
	l.w.check.agree(h, own, l.states[upTo])
	h.raft.followed += upTo - h.raft.applied
	h.raft.replica = &own
	if h.raft.followed > enough && h.release == newRelease {
		h.raft.replica = nil
	}
	return own
}

// leftBehind is a host whose release does not know the site's feature level: it was out of
// the site when that was raised, or not entered yet. People update it.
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

// raiseLevel is a leader that raises the site without waiting: the log must refuse it
// while a host cannot follow.
func (w *World) raiseLevel() {
	if h := w.log.leader; h != nil && h.d != nil {
		h.d.enter(replicated.Command{By: replicated.Requester{Name: h.name, Role: replicated.RoleHost}, SetLevel: &replicated.SetLevel{Level: newRelease}}, true, func(bool, replicated.Result) {})
	}
}

// follows: no host of the site is left behind when its feature level is raised. A machine whose
// place another one has taken is no part of the site.
func (c *checker) follows(s replicated.State) {
	for _, h := range c.w.hosts {
		known, is := s.Hosts[h.name]
		admitted := known.Boot == "" || strings.HasPrefix(known.Boot, h.machine+"-")
		if is && s.Level > h.release && admitted && known.Service != replicated.Removed {
			c.fail("the site is raised to the feature level %d, and host %s can do %d", s.Level, h.name, h.release)
		}
	}
}
