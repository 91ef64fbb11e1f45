package raftlog

import (
	"crypto/tls"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/ha/replicated"
)

func TestAPeerCannotOutlastItsRevocationByDelayingItsGreeting(t *testing.T) {
	s := newSite(t)
	cfg := s.config("host-b")
	cfg.Listeners, cfg.Sockets = s.listeners("host-b"), s.sockets("host-b")
	var verified atomic.Bool
	cfg.TLS.VerifyConnection = func(tls.ConnectionState) error {
		if verified.Swap(true) {
			return errors.New("revoked since the handshake")
		}
		return nil
	}
	cfg.Peers = cfg.Peers[:2]
	cfg.Peers[0].Addresses = []string{"127.0.0.1:1"} // so that host-b verifies no other connection
	b, err := Open(cfg)
	must(t, err)
	defer b.Close()
	config := s.tls("host-a")
	config.ServerName = "host-b"
	conn, err := tls.Dial("tcp", s.peers[1].Addresses[0], config)
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(patience)))
	hello := greeting{kindSession, "host-b", replicated.Identity{Member: "host-a/00"}}
	must(t, write(conn, hello.encode()))
	if _, err := readGreeting(conn); err == nil || !verified.Load() {
		t.Errorf("readGreeting() = %v; want the connection closed after its handshake", err)
	}
}
