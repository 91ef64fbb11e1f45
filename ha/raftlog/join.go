package raftlog

import (
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// hurryFor is how long a host asks more often after it had a part: a lease does not last
	// for longer.
	hurryFor = 10 * time.Second
	// greetEvery is how often one asks that does: its log may have been replaced, by
	// Recover on a host that it had not been connected with.
	greetEvery = 10 * time.Second
)

// takePart asks the other hosts to let this one take part, until it does. A host that has
// just opened its log asks in any case: the leader then forgets what it was before.
func (l *Log) takePart() {
	var introduced *replica
	var at time.Time
	hadPart := time.Now()
	for {
		r := l.running()
		l.tidy(r)
		if introduced != r || !r.takesPart() || time.Since(at) > greetEvery {
			if l.introduce(r) {
				introduced, at = r, time.Now()
			}
		}
		pause := l.stream.timeouts.joinEvery()
		if r.takesPart() {
			hadPart = time.Now()
		} else if time.Since(hadPart) < hurryFor {
			pause = l.stream.timeouts.hurryEvery()
		}
		select {
		case <-l.ctx.Done():
			return
		case <-l.changed:
		case <-time.After(pause):
		}
	}
}

// takesPart: a leader is known, and this replica has the part that it can have.
func (r *replica) takesPart() bool {
	has := suffrage(r.servers(), r.self)
	return r.leader() != "" && (has == voter || has == follows && r.self.Volatile())
}

// introduce asks every host; true: the leader has answered, or is this one.
func (l *Log) introduce(r *replica) (known bool) {
	q := question{Join: string(r.self), Applied: r.raft.AppliedIndex(), Site: r.site()}
	if term, _ := r.leads(); term != 0 {
		q.Join, known = "", true
	}
	replies := l.stream.askAll(l.ctx, q, l.stream.timeouts.answer(), l.hear)
	for _, a := range replies {
		if a.Renewed {
			l.rejoin(r, a.host)
			return false
		}
		known = known || a.Joined != "" || a.Refused != ""
	}
	text := ""
	if !r.takesPart() {
		text = l.waitingFor(r, replies)
	}
	other := otherSites(r.site(), replies)
	l.say(func(h *Health) { h.Waiting, h.OtherSite = text, other })
	return known
}

// otherSites warns of hosts that have the log of another site, as when a person began one on
// each side of a broken LAN.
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
	return "the log of another site is on " + strings.Join(hosts, " and ") + ": guests may run twice. Keep one log: on each host of the other, stop the guests, move state_dir/raft away and restart the daemon"
}

// hear another host's word about who leads.
func (l *Log) hear(a answer) {
	if a.Leader == "" || a.Leader == l.cfg.ID {
		return
	}
	l.mu.Lock()
	l.told, l.toldAt = a.Leader, time.Now()
	l.mu.Unlock()
}

// rejoin sets a log aside that a person has replaced on another host by Recover.
func (l *Log) rejoin(r *replica, host string) {
	if r.self.Volatile() {
		return
	}
	renew := func() {
		if l.running().self != r.self {
			return // an earlier request has set that log aside
		}
		if err := l.setLogAside("host " + host + " leads the site with a log that a person has put in its place"); err != nil {
			l.cfg.Logger.Error("take part in the renewed log", "error", err)
		}
	}
	select {
	case l.between <- renew:
	case <-l.ctx.Done():
	}
}

// waitingFor says in words why this host does not take part, and what a person can do.
func (l *Log) waitingFor(r *replica, replies []reply) string {
	var silent, logs []string
	for _, a := range replies {
		switch {
		case a.Refused != "":
			return a.Refused
		case a.Leader == l.cfg.ID && suffrage(r.servers(), r.self) == absent:
			return fmt.Sprintf("another machine leads the site as host %s: two must not have the same identity; was a disk or its image copied?", l.cfg.ID)
		case a.Joined != "":
			return "host " + a.host + " lets this host take part: " + a.Joined
		case a.err != nil:
			silent = append(silent, a.host)
		case a.HasLog:
			logs = append(logs, a.host)
		}
	}
	var text string
	switch {
	case r.self.Volatile(): // Health.Disk says why
		return ""
	case len(r.servers()) > 0:
		text = fmt.Sprintf("no host leads the site's log: %d of its %d voters are needed", voters(r.servers())/2+1, voters(r.servers()))
		if len(logs) < len(replies)-len(silent) {
			text += "; hosts that lost their log do not count: if no others come back, `bumpless init --recover` on the host with the newest log (see OPERATING.md, When a host forgot its log)"
		}
	case len(logs) > 0:
		text = "this host has no log and waits for a leader; the site's log is on " + strings.Join(logs, " and ")
	default:
		text = "this host has no log, and no host that answers has one: if the site is new, `bumpless init` on one host"
	}
	if len(silent) > 0 {
		text += "; no answer from " + strings.Join(silent, " and ")
	}
	return text
}

func voters(servers []raft.Server) (n int) {
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			n++
		}
	}
	return n
}
