package raftlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"
)

// query asks another host for the state of its Raft log, and optionally asks to join the cluster. Hosts use queries
// even before they have a Raft log. A query and its answer are JSON; unknown fields are ignored.
type query struct {
	// Join is the member ID with which the sender wants to join. If it is empty, the query changes nothing.
	Join string `json:"join,omitempty"`
	// Applied is the last Raft index that the sender has applied.
	Applied uint64 `json:"applied,omitempty"`
	// Site is the site ID in the sender's Raft log, or "" if there is none.
	Site string `json:"site,omitempty"`
	// Log is the ID of the Raft log that the sender belongs to, or "" if there is none.
	Log string `json:"log,omitempty"`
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
	body, err := json.Marshal(q)
	if err != nil {
		return answer{}, err
	}
	var a answer
	if body, err = s.request(ctx, host, kindQuery, host, body, s.timeouts.connect()); err == nil {
		err = json.Unmarshal(body, &a)
	}
	return a, err
}

func (s *stream) serveQuery(peer string, body []byte) ([]byte, error) {
	var q query
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, fmt.Errorf("decode a Raft status query: %w", err)
	}
	return json.Marshal(s.handleQuery(peer, q))
}
