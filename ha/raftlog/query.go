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

// maxQuerySize is the maximum size in bytes of a query or an answer. Hosts use queries to learn the state of each
// other's Raft logs, even before they have one. A connection carries one query and one answer, each a line of JSON.
// Unknown fields are ignored.
const maxQuerySize = 64 << 10

// query asks another host for the state of its Raft log, and optionally asks to join the cluster.
type query struct {
	// Join is the member ID with which the sender wants to join. If it is empty, the query changes nothing.
	Join string `json:"join,omitempty"`
	// Applied is the last Raft index that the sender has applied.
	Applied uint64 `json:"applied,omitempty"`
	// Site is the site ID in the sender's Raft log, or "" if there is none.
	Site string `json:"site,omitempty"`
	// Guests requests the list of guests that run on the receiver.
	Guests bool `json:"guests,omitempty"`
}

// answer is the response to a query. It describes the responding host.
type answer struct {
	Member string `json:"member"`
	// HasLog is true if the host is or was a member of a site. Site is the ID of that site.
	HasLog bool   `json:"has_log,omitempty"`
	Site   string `json:"site,omitempty"`
	// LastTerm and LastIndex identify the last entry. They determine which of two Raft logs is newer.
	LastTerm  uint64 `json:"last_term,omitempty"`
	LastIndex uint64 `json:"last_index,omitempty"`
	Leader    string `json:"leader,omitempty"`
	// Bootstrapping is true while the host is running Begin or Recover.
	Bootstrapping bool `json:"bootstrapping,omitempty"`
	// Guests lists the guests that have a process on the host.
	Guests []string `json:"guests,omitempty"`
	// Renewed is true if an operator has recovered the site (see Recover), so that the Raft log of the query's sender
	// is obsolete.
	Renewed bool `json:"renewed,omitempty"`
	// Joined describes the progress of a join request. Refused is the reason why the leader rejected it.
	Joined  string `json:"joined,omitempty"`
	Refused string `json:"refused,omitempty"`
}

// reply holds one host's answer to a query, or the error if it did not answer.
type reply struct {
	host string
	answer
	err error
}

// reason returns a one-line description of r.err, without the host's name or address.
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

// queryAll sends q to all other hosts concurrently and waits at most wait for them. It calls onAnswer for each answer
// as it arrives, from several goroutines.
func (s *stream) queryAll(ctx context.Context, q query, wait time.Duration, onAnswer func(answer)) []reply {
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
			a, err := s.queryHost(ctx, replies[i].host, q)
			if replies[i].answer, replies[i].err = a, err; err == nil {
				onAnswer(a)
			}
		})
	}
	all.Wait()
	return replies
}

func (s *stream) queryHost(ctx context.Context, host string, q query) (answer, error) {
	p, err := s.peer(host)
	if err != nil {
		return answer{}, err
	}
	reach, cancel := context.WithTimeout(ctx, s.timeouts.connect())
	defer cancel()
	conn, _, err := s.dial(reach, p, kindQuery, host)
	if err != nil {
		return answer{}, err
	}
	defer closeNow(conn)
	defer context.AfterFunc(ctx, func() { closeNow(conn) })()
	if err := json.NewEncoder(conn).Encode(q); err != nil {
		return answer{}, fmt.Errorf("query the Raft status of host %s: %w", host, err)
	}
	a, err := decodeLimited[answer](conn)
	if err != nil {
		return answer{}, fmt.Errorf("query the Raft status of host %s: %w", host, err)
	}
	return a, nil
}

func (s *stream) serveQuery(conn net.Conn, peer string) {
	if conn.SetDeadline(time.Now().Add(s.timeouts.answer())) != nil {
		return
	}
	q, err := decodeLimited[query](conn)
	if err != nil {
		s.logger.Debug("cannot decode a Raft status query", "peer", peer, "error", err)
		return
	}
	a := s.handleQuery(peer, q)
	if err := json.NewEncoder(conn).Encode(a); err != nil {
		s.logger.Debug("cannot send the answer to a Raft status query", "peer", peer, "error", err)
	}
}

// decodeLimited reads one JSON value of at most maxQuerySize bytes.
func decodeLimited[T any](r io.Reader) (v T, err error) {
	err = json.NewDecoder(io.LimitReader(r, maxQuerySize)).Decode(&v)
	return v, err
}
