package raftlog

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"
)

// Without the transport wrapper, Raft backs off for 10 s between attempts to reach a host that has been off that long.
func TestReturningHostCatchesUpQuickly(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	_, follower := s.stopFollower()
	time.Sleep(14 * time.Second)
	s.open(follower)
	began := time.Now()
	s.eventually("the host that returned has the state", func() bool {
		return len(s.logs[follower].State().Hosts) == 2
	})
	if took := time.Since(began); took > 4*time.Second {
		t.Errorf("the host had the state %v after its return; want less than 4 s", took)
	}
}

// stopFollower stops one follower and then commits a command without it.
func (s *site) stopFollower() (leader, off string) {
	s.t.Helper()
	leader, _ = s.propose(register("x"))
	off = "witness"
	if leader == off {
		off = "host-a"
	}
	s.stop(off)
	_, r := s.propose(register("y"))
	must(s.t, r.Err())
	return leader, off
}

// Handshakes cost far more than the requests that they carry. If a timeout caused one, overload would feed itself.
func TestLossAndOutagesCauseNoHandshake(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	for from, l := range s.logs {
		for to := range s.logs {
			s.eventually(from+" has a session with "+to, func() bool {
				_, err := l.stream.queryHost(t.Context(), to, query{})
				return err == nil
			})
		}
	}
	before := s.connections.Load()
	all, some := func() bool { return true }, func() bool { return rand.IntN(100) < 30 }
	s.loses.Store(&all)
	for id, l := range s.logs {
		s.eventually(id+" has lost its leader", func() bool { return l.running().leader() == "" })
	}
	s.loses.Store(&some)
	_, r := s.propose(register("x"))
	must(t, r.Err())
	s.eventually("a leader is confirmed", func() bool {
		for _, l := range s.logs {
			if index, err := l.Confirm(t.Context()); err == nil && index >= r.Index {
				return true
			}
		}
		return false
	})
	if n := s.connections.Load() - before; n != 0 {
		t.Errorf("the hosts opened %d connections; want none", n)
	}
}

func TestCallNamesTheCallerAndEndsWithItsCertificate(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	var revoked atomic.Bool
	cfg := s.config("host-b")
	cfg.Listeners, cfg.Sockets = s.listeners("host-b"), s.sockets("host-b")
	cfg.TLS.VerifyConnection = func(tls.ConnectionState) error {
		if revoked.Load() {
			return errors.New("revoked")
		}
		return nil
	}
	b, err := Open(cfg)
	must(t, err)
	defer b.Close()
	b.Handle(func(_ context.Context, host string, request []byte) ([]byte, error) {
		return append(request, host...), nil
	})
	s.open("host-a")
	s.eventually("host-b answers", func() bool {
		got, _ := s.logs["host-a"].Call(t.Context(), "host-b", []byte("from ")) // nil after an error
		return string(got) == "from host-a"
	})
	revoked.Store(true)
	b.Reconnect()
	if got, err := s.logs["host-a"].Call(t.Context(), "host-b", nil); err == nil {
		t.Errorf("Call() with a revoked certificate = %q; want an error", got)
	}
}
