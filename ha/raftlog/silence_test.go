package raftlog

import (
	"context"
	"testing"
	"time"
)

func TestNewLeaderLearnsWhenLeasesWereLastConfirmed(t *testing.T) {
	s := newStartedSite(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	for _, l := range s.logs { // as if the site had run unchanged for an hour
		c := &l.stream.confirmed
		c.mu.Lock()
		c.since = c.since.Add(-time.Hour)
		c.mu.Unlock()
	}
	var first string
	var asked time.Time
	s.eventually("a lease to be confirmed", func() bool {
		first, _ = s.propose(register("x"))
		asked = time.Now()
		_, err := s.logs[first].ConfirmLease(ctx, "renewed")
		return err == nil
	})
	s.stop(first)
	learn := func(reconfigured time.Time) (silences map[string]time.Duration) {
		s.eventually("the silences", func() bool {
			leader, _ := s.propose(register("y"))
			l := s.logs[leader]
			f := l.running().fsm
			f.mu.Lock()
			f.reconfigured = reconfigured
			f.mu.Unlock()
			var err error
			silences, err = l.Silences(ctx, l.Term(), []string{"renewed", "silent"})
			return err == nil
		})
		return silences
	}
	if got := learn(asked.Add(-time.Hour)); got["renewed"] > time.Since(asked) || got["silent"] < time.Hour {
		t.Errorf("Silences() = %v; want at most %v, and an hour", got, time.Since(asked))
	}
	if got := learn(asked); got["silent"] > time.Since(asked) {
		t.Errorf("after a membership change, Silences() = %v; want at most %v", got, time.Since(asked))
	}
}
