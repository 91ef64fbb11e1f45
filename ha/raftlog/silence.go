package raftlog

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"time"

	"bumpless/ha/replicated"
)

// Every lease is confirmed by a majority of the voters, and each of them remembers when it last confirmed a lease of
// each host. A new leader asks a majority for those times. The two majorities share a voter, so no earlier leader has
// granted a lease that was requested after the latest of the times. See "Elections" in ha/DESIGN.md.
//
// Both messages are term queries (confirm.go). A confirmation has the name of the lessee as its body. A
// question has silenceQuery and host names, separated by spaces. Its response has, after the term, the time since the
// last confirmation for each of those hosts (8 bytes each, nanoseconds, big endian).
const silenceQuery = "?"

// confirmations remembers the leases that this process has confirmed.
type confirmations struct {
	mu    sync.Mutex
	since time.Time // earlier confirmations are unknown
	last  map[string]time.Time
}

// maxLessees bounds confirmations.last, whose keys come from other hosts.
const maxLessees = 64

// note records a confirmation for the lessee, which is "" if the confirmation is not for a lease. A voter must call it
// before it reads its term.
func (c *confirmations) note(lessee string) {
	if lessee == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.last) >= maxLessees {
		c.since, c.last = time.Now(), nil
	}
	if c.last == nil {
		c.last = map[string]time.Time{}
	}
	c.last[lessee[:min(len(lessee), replicated.MaxName)]] = time.Now()
}

// silence returns for how long this process has certainly confirmed no lease of the host.
func (c *confirmations) silence(host string) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at, ok := c.last[host]; ok {
		return time.Since(at)
	}
	return time.Since(c.since)
}

// appendSilences appends the answer to a question about the hosts.
func (c *confirmations) appendSilences(b []byte, hosts []string) []byte {
	for _, host := range hosts {
		b = binary.BigEndian.AppendUint64(b, uint64(c.silence(host)))
	}
	return b
}

// Silences returns, for each of the hosts, for how long no leader before the given term has granted it a lease. It
// returns ErrNotLeader unless this host leads in that term and a majority of the voters answers before ctx ends.
func (l *Log) Silences(ctx context.Context, term uint64, hosts []string) (map[string]time.Duration, error) {
	r := l.running()
	now, barrier := r.leads()
	if now != term || term == 0 {
		return nil, l.notLeaderError()
	}
	answers, err := r.confirmQuorum(ctx, term, silenceQuery+strings.Join(hosts, " "))
	if err != nil {
		return nil, err
	}
	if _, err := r.waitApplied(ctx, r.raft.CommitIndex(), barrier); err != nil { // for sinceReconfigured
		return nil, err
	}
	silences := map[string]time.Duration{}
	for i, host := range hosts {
		// A majority of the current voters need not share a voter with a majority from before a membership change.
		silence := min(l.stream.confirmed.silence(host), r.fsm.sinceReconfigured())
		for _, b := range answers {
			if len(b) != 8*len(hosts) {
				return nil, fmt.Errorf("a voter reports %d bytes about %d hosts, want 8 for each", len(b), len(hosts))
			}
			silence = min(silence, max(0, time.Duration(binary.BigEndian.Uint64(b[8*i:]))))
		}
		silences[host] = silence
	}
	return silences, nil
}

// sinceReconfigured returns the time since this host last applied a membership change or a snapshot.
func (f *fsm) sinceReconfigured() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.reconfigured)
}
