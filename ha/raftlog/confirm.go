package raftlog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"bumpless/ha/raftlog/store"

	"github.com/hashicorp/raft"
)

// The leadership confirmation protocol. The leader sends a request to every voter, and each voter returns its
// current term (8 bytes, big endian). Package datagram guarantees that the voter read the term after the request was
// made. A voter raises its term before it votes. So if a quorum is still in the leader's term after the call to
// Confirm, no other leader was elected before the call. For the body of the request, see silence.go.

// Confirm proves that this host is still the Raft leader at some moment after the call began. It returns the index of a
// cluster state (replicated.State.Index) that contains everything that was committed by that moment. It returns
// ErrNotLeader if a quorum does not confirm the leadership before ctx ends.
func (l *Log) Confirm(ctx context.Context) (index uint64, err error) { return l.ConfirmLease(ctx, "") }

// ConfirmLease is Confirm for a lease request of the named host. The voters remember the request. See Silences.
func (l *Log) ConfirmLease(ctx context.Context, lessee string) (index uint64, err error) {
	l.stream.confirmed.note(lessee)
	r := l.running()
	term, barrier := r.leads()
	if term == 0 {
		return 0, l.notLeaderError()
	}
	if _, err := r.confirmQuorum(ctx, term, lessee); err != nil {
		return 0, err
	}
	if now, _ := r.leads(); now != term || r.raft.State() != raft.Leader || r.raft.CurrentTerm() != term {
		return 0, l.notLeaderError()
	}
	return r.waitApplied(ctx, r.raft.CommitIndex(), barrier)
}

// confirmQuorum checks that a majority of the voters in the newest Raft configuration is still in the given term. That
// configuration may be uncommitted, which is safe: consecutive configurations differ by one voter, so their majorities
// overlap, and a leader elected under either is detected. It sends the body to each voter, and returns what followed
// the term in the responses of that majority.
func (r *replica) confirmQuorum(ctx context.Context, term uint64, body string) (answers [][]byte, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	voters, agree := 0, 0
	responses := make(chan []byte, len(r.servers())+1)
	for _, s := range r.servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if store.Member(s.ID) == r.self {
			agree++
			continue
		}
		go func() { responses <- r.log.stream.askTerm(ctx, store.Member(s.ID), body) }()
	}
	need := voters/2 + 1
	for range voters - agree {
		if agree >= need {
			break
		}
		select {
		case b := <-responses:
			if b != nil && binary.BigEndian.Uint64(b) == term {
				agree, answers = agree+1, append(answers, b[8:])
			}
		case <-ctx.Done():
			return nil, fmt.Errorf("confirm leadership: %w: %d of %d needed hosts answered: %w",
				ErrNotLeader, agree, need, ctx.Err())
		}
	}
	if agree < need {
		return nil, fmt.Errorf("confirm leadership: %w: %d of %d needed hosts agree", ErrNotLeader, agree, need)
	}
	return answers, nil
}

// askTerm sends a term query to the member. It returns a response that begins with the member's term, or nil.
func (s *stream) askTerm(ctx context.Context, m store.Member, body string) []byte {
	b, err := s.request(ctx, m.Name(), kindConfirm, string(m), []byte(body), s.timeouts.connect())
	if err != nil || len(b) < 8 {
		return nil
	}
	return b
}

// serveConfirm returns this host's current Raft term, with which a leader confirms its leadership.
func (s *stream) serveConfirm(called *layer, body string) ([]byte, error) {
	hosts, question := strings.CutPrefix(body, silenceQuery)
	if !question {
		s.confirmed.note(body)
	}
	term := called.term()
	if term == 0 {
		return nil, errors.New("this Raft member has no term")
	}
	b := binary.BigEndian.AppendUint64(nil, term)
	if question {
		b = s.confirmed.appendSilences(b, strings.SplitN(hosts, " ", maxLessees))
	}
	return b, nil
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
