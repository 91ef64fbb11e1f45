package snapshots

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/ha/replicated"
)

// withTurn returns a Service whose guest "g" has a turn until the service ends it.
func withTurn(t *testing.T) (s *Service, ended *atomic.Bool) {
	s, ended = &Service{turns: map[string]*turn{}}, &atomic.Bool{}
	s.Self = "a"
	s.State = func() replicated.State {
		g := replicated.Guest{WantRunning: true, Owner: "a", Instance: 3, MayRun: map[string]uint64{"a": 3}}
		if g.Name = "g"; !ended.Load() {
			g.Snapshot = replicated.RunningSnapshot{Instance: 3, Index: 9}
		}
		return replicated.State{Guests: map[string]replicated.Guest{"g": g}}
	}
	s.Propose = func(_ context.Context, _ string, c replicated.Command) { ended.Store(c.EndSnapshot.Index == 9) }
	go s.tasks.Run(t.Context())
	return s, ended
}

func TestTurnLastsAsLongAsItsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ended := withTurn(t)
		end, err := s.beginTurn(t.Context(), "g", 3)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * turnTimeout)
		s.endLeftTurns()
		if synctest.Wait(); ended.Load() {
			t.Error("the turn ended during the snapshot")
		}
		if end(); !ended.Load() {
			t.Error("the turn did not end with the snapshot")
		}
	})
}

func TestUnusedTurnExpiresForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ended := withTurn(t)
		for _, want := range []bool{false, true} {
			s.endLeftTurns()
			if synctest.Wait(); ended.Load() != want {
				t.Errorf("the turn has ended: %v; want %v", !want, want)
			}
			time.Sleep(2 * turnTimeout)
		}
		ended.Store(false) // the command is not committed yet
		if _, err := s.beginTurn(t.Context(), "g", 3); err == nil {
			t.Error("beginTurn() of an expired turn = nil; want a refusal")
		}
	})
}
