package raftlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Hosts ask each other about their logs, whether or not they have one: one question and
// one answer on a connection, each a line of JSON of at most maxAsk bytes. Fields that a
// release does not know are ignored.
const maxAsk = 64 << 10

// question of a host.
type question struct {
	// Join: the asking member wants to take part; "" only asks.
	Join string `json:"join,omitempty"`
	// Applied is the last raft index that it has applied.
	Applied uint64 `json:"applied,omitempty"`
	// Site is the id of the site that its log is of, "" when it has none.
	Site string `json:"site,omitempty"`
	// Guests asks for them as well.
	Guests bool `json:"guests,omitempty"`
}

// answer of a host about itself.
type answer struct {
	Member string `json:"member"`
	// HasLog: it is or was part of a site's log; Site is that site's id.
	HasLog bool   `json:"has_log,omitempty"`
	Site   string `json:"site,omitempty"`
	// LastTerm and LastIndex of its log tell which of two is newer.
	LastTerm  uint64 `json:"last_term,omitempty"`
	LastIndex uint64 `json:"last_index,omitempty"`
	Leader    string `json:"leader,omitempty"`
	// Bootstrapping: a person has just ordered this host to begin the site's log.
	Bootstrapping bool `json:"bootstrapping,omitempty"`
	// Guests of which a process lives there.
	Guests []string `json:"guests,omitempty"`
	// Renewed: the asker's log was replaced by Recover, see there.
	Renewed bool `json:"renewed,omitempty"`
	// Joined says what the leader did about Join, Refused why it did nothing.
	Joined  string `json:"joined,omitempty"`
	Refused string `json:"refused,omitempty"`
}

// reply is an answer and who gave it, or why there is none.
type reply struct {
	host string
	answer
	err error
}

// reason why there is no answer, in one line and without what the caller knows already.
func (r reply) reason() string {
	var errno syscall.Errno
	switch {
	case errors.As(r.err, &errno):
		return errno.Error()
	case errors.Is(r.err, context.DeadlineExceeded):
		return "no answer in time"
	}
	return strings.ReplaceAll(r.err.Error(), "\n", "; ")
}

// askAll asks every other host at the same time, for at most wait. Each answer is handed to
// heard as it comes, on several goroutines.
func (s *stream) askAll(ctx context.Context, q question, wait time.Duration, heard func(answer)) []reply {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var replies []reply
	for _, p := range s.peers() {
		if p.ID != s.name {
			replies = append(replies, reply{host: p.ID})
		}
	}
	var all sync.WaitGroup
	for i := range replies {
		all.Go(func() {
			a, err := s.ask(ctx, replies[i].host, q)
			if replies[i].answer, replies[i].err = a, err; err == nil {
				heard(a)
			}
		})
	}
	all.Wait()
	return replies
}

func (s *stream) ask(ctx context.Context, host string, q question) (answer, error) {
	p, err := s.peer(host)
	if err != nil {
		return answer{}, err
	}
	reach, cancel := context.WithTimeout(ctx, s.timeouts.reach())
	defer cancel()
	conn, _, err := s.dial(reach, p, kindAsk, host)
	if err != nil {
		return answer{}, err
	}
	defer closeNow(conn)
	defer context.AfterFunc(ctx, func() { closeNow(conn) })()
	if err := json.NewEncoder(conn).Encode(q); err != nil {
		return answer{}, fmt.Errorf("ask host %s about its log: %w", host, err)
	}
	a, err := decodeAsk[answer](conn)
	if err != nil {
		return answer{}, fmt.Errorf("ask host %s about its log: %w", host, err)
	}
	return a, nil
}

func (s *stream) answerAsk(conn net.Conn, peer string) {
	if conn.SetDeadline(time.Now().Add(s.timeouts.answer())) != nil {
		return
	}
	q, err := decodeAsk[question](conn)
	if err != nil {
		s.logger.Debug("a question about the log is not understood", "peer", peer, "error", err)
		return
	}
	a := s.asked(peer, q)
	if err := json.NewEncoder(conn).Encode(a); err != nil {
		s.logger.Debug("the answer about the log was not taken", "peer", peer, "error", err)
	}
}

// decodeAsk reads one value of at most maxAsk bytes.
func decodeAsk[T any](r io.Reader) (v T, err error) {
	err = json.NewDecoder(io.LimitReader(r, maxAsk)).Decode(&v)
	return v, err
}
