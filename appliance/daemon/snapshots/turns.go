package snapshots

import (
	"context"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

// turn is the time in which a snapshot may interrupt a running guest. The cluster state shows it, so that the gate
// refuses to interrupt the guest's partner meanwhile (replicated.Guest.TakesSnapshot).
type turn struct {
	index uint64    // replicated.RunningSnapshot.Index
	seen  time.Time // when this daemon first saw the turn
	used  bool      // a snapshot has begun, or the turn has expired
	inUse bool
}

const (
	// turnTimeout is how long a turn waits for its snapshot. It also lets a new daemon thaw a guest that the previous
	// daemon left frozen.
	turnTimeout = 2 * thawTimeout
	// stateTimeout is how long this host's cluster state may take to show a committed command.
	stateTimeout = 2 * time.Second
	statePoll    = 5 * time.Millisecond
)

// turnOf returns the guest's turn on this host, or nil. s.mu must be held.
func (s *Service) turnOf(g replicated.Guest) *turn {
	if g.Owner != s.Self || !g.TakesSnapshot() {
		return nil
	}
	if t := s.turns[g.Name]; t == nil || t.index != g.Snapshot.Index {
		s.turns[g.Name] = &turn{index: g.Snapshot.Index, seen: time.Now()}
	}
	return s.turns[g.Name]
}

// beginTurn claims the turn of the guest's instance. The caller may interrupt the guest until it calls end.
func (s *Service) beginTurn(ctx context.Context, guest string, epoch uint64) (end func(), err error) {
	var t *turn
	claimed := s.await(ctx, guest, func(g replicated.Guest) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if t = s.turnOf(g); t == nil || t.used || g.Instance != epoch {
			return false
		}
		t.used, t.inUse = true, true
		return true
	})
	if !claimed {
		return nil, refuse(replicated.Stale,
			"the request reached host %s too late, or guest %s is stopping: try again", s.Self, guest)
	}
	return func() {
		s.endTurn(ctx, guest, t.index)
		s.await(ctx, guest, func(g replicated.Guest) bool { return g.Snapshot.Index != t.index })
		s.mu.Lock()
		defer s.mu.Unlock()
		t.inUse = false
	}, nil
}

// await reports whether the guest's cluster state meets the condition within stateTimeout.
func (s *Service) await(ctx context.Context, guest string, condition func(replicated.Guest) bool) bool {
	for end := time.Now().Add(stateTimeout); !condition(s.State().Guests[guest]); {
		if time.Now().After(end) || !clock.Pause(ctx, statePoll) {
			return false
		}
	}
	return true
}

func (s *Service) endTurn(ctx context.Context, guest string, index uint64) {
	s.Propose(ctx, "end-snapshot/"+guest,
		replicated.Command{EndSnapshot: &replicated.EndSnapshot{Guest: guest, Index: index}})
}

// endLeftTurns ends the turns whose snapshot never arrived, or whose end was not committed.
func (s *Service) endLeftTurns() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.State().Guests {
		if t := s.turnOf(g); t != nil && !t.inUse && (t.used || time.Since(t.seen) > turnTimeout) {
			t.used = true
			s.tasks.Go(func(ctx context.Context) { s.endTurn(ctx, g.Name, t.index) })
		}
	}
}
