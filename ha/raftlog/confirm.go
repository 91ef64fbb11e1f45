package raftlog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"bumpless/ha/raftlog/store"

	"github.com/hashicorp/raft"
)

// The leadership confirmation protocol. The leader sends an empty request to every voter, and each voter returns its
// current term (8 bytes, big endian). Package datagram guarantees that the voter read the term after the request was
// made. A voter raises its term before it votes. So if a quorum is still in the leader's term after the call to
// Confirm, no other leader was elected before the call.

// Confirm proves that this host is still the Raft leader at some moment after the call began. It returns the index of a
// cluster state (replicated.State.Index) that contains everything that was committed by that moment. It returns
// ErrNotLeader if a quorum does not confirm the leadership before ctx ends.
func (l *Log) Confirm(ctx context.Context) (index uint64, err error) {
	r := l.running()
	term, barrier := r.leads()
	if term == 0 {
		return 0, l.notLeaderError()
	}
	if err := r.confirmQuorum(ctx, term); err != nil {
		return 0, err
	}
	if now, _ := r.leads(); now != term || r.raft.State() != raft.Leader || r.raft.CurrentTerm() != term {
		return 0, l.notLeaderError()
	}
	return r.waitApplied(ctx, r.raft.CommitIndex(), barrier)
}

// confirmQuorum checks that a majority of the voters in the newest Raft configuration is still in the given term. That
// configuration may be uncommitted, which is safe: consecutive configurations differ by one voter, so their majorities
// overlap, and a leader elected under either is detected.
func (r *replica) confirmQuorum(ctx context.Context, term uint64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	voters, agree := 0, 0
	terms := make(chan uint64, len(r.servers())+1)
	for _, s := range r.servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if store.Member(s.ID) == r.self {
			agree++
			continue
		}
		go func() { terms <- r.log.stream.queryTerm(ctx, store.Member(s.ID)) }()
	}
	need := voters/2 + 1
	for range voters - agree {
		if agree >= need {
			break
		}
		select {
		case answered := <-terms:
			if answered == term {
				agree++
			}
		case <-ctx.Done():
			return fmt.Errorf("confirm leadership: %w: %d of %d needed hosts answered: %w",
				ErrNotLeader, agree, need, ctx.Err())
		}
	}
	if agree < need {
		return fmt.Errorf("confirm leadership: %w: %d of %d needed hosts agree", ErrNotLeader, agree, need)
	}
	return nil
}

// queryTerm returns the member's current Raft term, or 0 if the member does not answer.
func (s *stream) queryTerm(ctx context.Context, m store.Member) uint64 {
	b, err := s.request(ctx, m.Name(), greeting{kindConfirm, string(m)}, nil, s.timeouts.connect())
	if err != nil || len(b) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

// serveConfirm returns this host's current Raft term, with which a leader confirms its leadership.
func serveConfirm(called *layer) ([]byte, error) {
	term := called.term()
	if term == 0 {
		return nil, errors.New("this Raft member has no term")
	}
	return binary.BigEndian.AppendUint64(nil, term), nil
}

// waitApplied waits until the state machine has applied the Raft entry with the index commit. It can rely on the state
// machine's own index, because every entry since this host became the leader and ran its barrier is a command or a
// membership change, and the state machine sees both kinds. Raft's AppliedIndex is unsuitable, because it also counts
// entries that are only queued.
func (r *replica) waitApplied(ctx context.Context, commit, barrier uint64) (uint64, error) {
	for {
		applied, changed := r.fsm.progress()
		if commit <= barrier || applied >= commit {
			return r.fsm.current().Index, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, fmt.Errorf("confirm leadership: entry %d not applied yet: %w", commit, ctx.Err())
		}
	}
}
