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

// Confirmation: the leader sends a fresh random number to every peer; a peer
// answers with the number and its current term. A quorum that is still in the
// leader's own term AFTER the call proves that no other leader had been
// elected before the call: a vote raises the voter's term first.
//
//	question  16 bytes  nonce
//	answer    24 bytes  nonce, term (big endian)
const (
	nonceSize    = 16
	answerSize   = nonceSize + 8
	confirmIdle  = 30 * time.Second // a silent connection is closed after that
	confirmWrite = 3 * time.Second
)

// Confirm proves that this host leads at some moment after the call, and that
// the state up to the returned replicated.State.Index holds everything that had been
// committed by then. It fails with ErrNotLeader when a quorum does not agree
// before ctx ends.
func (l *Log) Confirm(ctx context.Context) (index uint64, err error) {
	r := l.running()
	term, barrier := r.leads()
	if term == 0 {
		return 0, l.notLeading()
	}
	if err := r.quorum(ctx, term); err != nil {
		return 0, err
	}
	if now, _ := r.leads(); now != term || r.raft.State() != raft.Leader || r.raft.CurrentTerm() != term {
		return 0, l.notLeading()
	}
	return r.appliedUpTo(ctx, r.raft.CommitIndex(), barrier)
}

// quorum asks the voters of raft's newest configuration. While that is being changed it
// may not be committed: two configurations that follow each other differ by one voter,
// so that a majority of either meets every majority of the other. A leader elected by
// one of them is seen here.
func (r *replica) quorum(ctx context.Context, term uint64) error {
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
		go func() { terms <- r.log.stream.askTerm(ctx, store.Member(s.ID)) }()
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
			return fmt.Errorf("confirm leadership: %w: %d of %d needed hosts answered: %w", ErrNotLeader, agree, need, ctx.Err())
		}
	}
	if agree < need {
		return fmt.Errorf("confirm leadership: %w: %d of %d needed hosts agree", ErrNotLeader, agree, need)
	}
	return nil
}

// askTerm returns the member's term, 0 when it does not answer.
func (s *stream) askTerm(ctx context.Context, m store.Member) uint64 {
	p, err := s.peer(m.Name())
	if err != nil {
		return 0
	}
	// A connection for each question: at one question a second the handshake
	// does not matter, and no answer to an older one can be in its buffers.
	conn, _, err := s.dial(ctx, p, kindConfirm, string(m))
	if err != nil {
		return 0
	}
	defer closeNow(conn)
	stop := context.AfterFunc(ctx, func() { closeNow(conn) })
	defer stop()
	term, err := ask(conn)
	if err != nil {
		return 0
	}
	return term
}

func ask(conn net.Conn) (uint64, error) {
	var nonce [nonceSize]byte
	rand.Read(nonce[:]) // never fails, by its contract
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
		return 0, fmt.Errorf("confirm leadership: the answer belongs to another question")
	}
	return binary.BigEndian.Uint64(answer[nonceSize:]), nil
}

// answerConfirms answers one peer's questions until it goes away, or the replica that it
// called may not speak any more.
func answerConfirms(conn net.Conn, called *layer) {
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

// appliedUpTo waits until the state machine has applied the raft index commit.
// Above the barrier every entry is a command or a configuration, so that its own count is
// exact; raft's AppliedIndex only says what has been queued for it.
func (r *replica) appliedUpTo(ctx context.Context, commit, barrier uint64) (uint64, error) {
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
