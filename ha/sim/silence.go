package sim

import (
	"maps"
	"time"

	"bumpless/ha/agent"
)

// confirmations models what raftlog remembers about the leases that a daemon has helped to confirm.
type confirmations struct {
	started   time.Duration            // on the host's clock
	confirmed map[string]time.Duration // by host: the last confirmation of a lease request, on the host's clock
}

// silence returns for how long this daemon has confirmed no lease request of the host.
func (d *daemon) silence(host string) time.Duration {
	return d.h.clock() - max(d.started, d.confirmed[host])
}

// learnSilences models raftlog.Silences. It asks a quorum for how long each host has been granted no lease.
func (l *raftLog) learnSilences(d *daemon, term uint64) {
	h, w := d.h, l.w
	least, agree := map[string]time.Duration{}, map[string]bool{}
	for _, o := range w.hosts {
		if !h.raft.knows.has(o) {
			continue
		}
		w.net.call(d, o, func(there *daemon, answer func(func())) {
			if there.h != o || o.log() != l || o.raft.term != term {
				return
			}
			silences := map[string]time.Duration{}
			for _, of := range w.hosts {
				silences[of.name] = there.silence(of.name)
			}
			answer(func() {
				if len(agree)*2 > len(h.raft.knows) {
					return
				}
				agree[o.name] = true
				for host, silence := range silences {
					if known, ok := least[host]; ok {
						silence = min(silence, known)
					}
					least[host] = min(silence, time.Duration(float64(w.now-l.reconfigured)*h.rate))
				}
				if len(agree)*2 > len(h.raft.knows) {
					d.post(agent.SilencesLearned{Term: term, Silences: maps.Clone(least)})
				}
			})
		})
	}
}
