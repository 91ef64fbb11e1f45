package raftlog

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"bumpless/ha/raftlog/store"

	"github.com/hashicorp/raft"
)

// The leadership confirmation protocol. The leader sends a fresh nonce to every voter, and each voter returns the
// nonce and its current term. A voter raises its term before it votes. So if a quorum is still in the leader's term
// after the call to Confirm, no other leader was elected before the call.
//
//	request   16 bytes  nonce
//	response  24 bytes  nonce, term (big endian)
const (
	nonceSize    = 16
	answerSize   = nonceSize + 8
	confirmIdle  = 30 * time.Second // an idle connection is closed after this time
	confirmWrite = 3 * time.Second
)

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
	p, err := s.peer(m.Name())
	if err != nil {
		return 0
	}
	// Use a new connection for each query, so that no stale response can be waiting in its buffers. At one query per
	// second the cost of the handshake does not matter.
	conn, _, err := s.dial(ctx, p, kindConfirm, string(m))
	if err != nil {
		return 0
	}
	defer closeNow(conn)
	stop := context.AfterFunc(ctx, func() { closeNow(conn) })
	defer stop()
	term, err := exchangeNonce(conn)
	if err != nil {
		return 0
	}
	return term
}

func exchangeNonce(conn net.Conn) (uint64, error) {
	var nonce [nonceSize]byte
	rand.Read(nonce[:]) // documented never to fail
	if err := conn.SetDeadline(time.Now().Add(confirmWrite)); err != nil {
		return 0, err
	}
	if err := write(conn, nonce[:]); err != nil {
		return 0, err
	}
	var answer [answerSize]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil {
		return 0, err
	}
	if [nonceSize]byte(answer[:nonceSize]) != nonce {
		return 0, fmt.Errorf("confirm leadership: the response has the wrong nonce")
	}
	return binary.BigEndian.Uint64(answer[nonceSize:]), nil
}

// serveConfirms answers a peer's requests for this host's current Raft term, with which a leader confirms its
// leadership. It returns when the peer disconnects or the local Raft instance fails.
func serveConfirms(conn net.Conn, called *layer) {
	for {
		var answer [answerSize]byte
		if conn.SetDeadline(time.Now().Add(confirmIdle)) != nil {
			return
		}
		if _, err := io.ReadFull(conn, answer[:nonceSize]); err != nil {
			return
		}
		term := called.term()
		if term == 0 {
			return
		}
		binary.BigEndian.PutUint64(answer[nonceSize:], term)
		if write(conn, answer[:]) != nil {
			return
		}
	}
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
