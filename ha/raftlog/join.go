package raftlog

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// fastRejoinPeriod is how long a host sends join requests at a higher rate after it dropped out of the Raft
	// cluster. It hurries in the hope of renewing its lease. After this period the lease has expired anyway.
	fastRejoinPeriod = 10 * time.Second
	// memberCheckInterval is how often an active Raft member queries the other hosts. That way two hosts compare their
	// logs even if neither is a member of the other's log.
	memberCheckInterval = 10 * time.Second
)

// joinLoop sends join requests to the other hosts whenever this host is not an active member. A newly opened replica
// always sends one, so that the leader removes the host's old member IDs.
func (l *Log) joinLoop() {
	var introduced *replica
	var at time.Time
	lastActive := time.Now()
	for {
		r := l.running()
		l.pruneMembers(r)
		r.followRestore()
		if introduced != r || !r.isActiveMember() || time.Since(at) > memberCheckInterval {
			if l.requestJoin(r) {
				introduced, at = r, time.Now()
			}
		}
		pause := l.stream.timeouts.joinInterval()
		if r.isActiveMember() {
			lastActive = time.Now()
			// Clear the status of the last join request now, so that a successful join is not shown as an alarm.
			l.setHealth(func(h *Health) { h.Waiting = "" })
		} else if time.Since(lastActive) < fastRejoinPeriod {
			pause = l.stream.timeouts.fastJoinInterval()
		}
		select {
		case <-l.ctx.Done():
			return
		case <-l.changed:
		case <-time.After(pause):
		}
	}
}

// isActiveMember reports whether the Raft instance r knows a leader and is a member in the role that it should have: a
// voter, or a non-voter if it keeps its log only in memory.
func (r *replica) isActiveMember() bool {
	has := suffrage(r.servers(), r.self)
	return r.leader() != "" && (has == voter || has == nonVoter && r.self.Volatile())
}

// requestJoin sends a join request to every host. It reports whether the leader has answered or is this host.
func (l *Log) requestJoin(r *replica) (known bool) {
	q := query{Join: string(r.self), Applied: r.raft.AppliedIndex(), Site: r.site(), Log: r.store.Lineage().ID}
	if term, _ := r.leads(); term != 0 {
		q.Join, known = "", true
	}
	replies := l.stream.queryAll(l.ctx, q, l.stream.timeouts.answer(), l.noteLeader)
	for _, a := range replies {
		known = known || a.Joined != "" || a.Refused != ""
	}
	text := ""
	if !r.isActiveMember() {
		text = l.joinStatus(r, replies)
	}
	other := otherSites(r.site(), replies)
	l.setHealth(func(h *Health) { h.Waiting, h.OtherSite = text, other })
	return known
}

// otherSites returns a warning that names the hosts whose Raft log belongs to another site, or "" if there are none.
// This happens if an operator bootstraps a site on each side of a network partition.
func otherSites(site string, replies []reply) string {
	var hosts []string
	for _, a := range replies {
		if site != "" && a.Site != "" && a.Site != site && a.Refused == "" {
			hosts = append(hosts, a.host)
		}
	}
	if len(hosts) == 0 {
		return ""
	}
	return "the Raft log of another site is on " + strings.Join(hosts, " and ") + ", so guests may run twice. " +
		"Choose the site to keep. On each host of the other site, stop the guests, " +
		"move state_dir/raft away and restart the daemon"
}

// noteLeader records the leader that another host has reported.
func (l *Log) noteLeader(a answer) {
	if a.Leader == "" || a.Leader == l.cfg.ID {
		return
	}
	l.mu.Lock()
	l.reportedLeader, l.reportedAt = a.Leader, time.Now()
	l.mu.Unlock()
	l.announceLeader()
}

// joinStatus returns a message for the operator that explains why this host is not an active member and what to do.
func (l *Log) joinStatus(r *replica, replies []reply) string {
	var unreachable, logs []string
	for _, a := range replies {
		var refusal *refusedError
		switch {
		case errors.As(a.err, &refusal):
			return refusal.reason
		case rejectsCertificate(a.err):
			return fmt.Sprintf("host %s rejects this host's certificate: this machine was retired "+
				"or removed, or its certificate was revoked. Switch it off, or wipe it "+
				"and join it with a token from `bumpless host token`", a.host)
		case a.Refused != "":
			return a.Refused
		case a.Leader == l.cfg.ID && suffrage(r.servers(), r.self) == absent:
			return fmt.Sprintf("another machine is the leader under this host's name, %s. "+
				"Each machine needs its own identity; check whether a disk or disk image was cloned", l.cfg.ID)
		case a.Joined != "":
			return "this host is joining the site through host " + a.host + ": " + a.Joined
		case a.err != nil:
			unreachable = append(unreachable, a.host)
		case a.HasLog:
			logs = append(logs, a.host)
		}
	}
	var text string
	switch {
	case r.self.Volatile(): // Health.Disk already gives the reason
		return ""
	case len(r.servers()) > 0:
		text = fmt.Sprintf("the site has no leader: an election needs %d of its %d voters",
			voters(r.servers())/2+1, voters(r.servers()))
		if len(logs) < len(replies)-len(unreachable) {
			text += "; hosts that lost their Raft log cannot vote. If no other voter will return, " +
				"run `bumpless site recover` on the host with the newest Raft log"
		}
	case len(logs) > 0:
		text = "this host has no Raft log and is waiting for a leader; the site's Raft log is on " +
			strings.Join(logs, " and ")
	default:
		text = "neither this host nor any reachable host has a Raft log; if the site is new, " +
			"repeat `bumpless site create`; if all logs are lost, run `bumpless site recover` on a server"
	}
	if len(unreachable) > 0 {
		text += "; no answer from " + strings.Join(unreachable, " and ")
	}
	return text
}

// rejectsCertificate reports whether err is the TLS alert with which another host refuses this host's certificate.
func rejectsCertificate(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error" // crypto/tls does not export the type of an alert
}

func voters(servers []raft.Server) (n int) {
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			n++
		}
	}
	return n
}
