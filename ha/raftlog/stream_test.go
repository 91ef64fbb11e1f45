package raftlog

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"bumpless/ha/replicated"
)

// narrow starts a proxy to the given address and returns the proxy's address. The proxy forwards at most limit bytes
// per connection and direction, which simulates a LAN that drops large frames.
func narrow(t *testing.T, to string, limit int64) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil {
				in.Close()
				continue
			}
			t.Cleanup(func() { in.Close(); out.Close() })
			go io.CopyN(out, in, limit)
			go io.CopyN(in, out, limit)
		}
	}()
	return ln.Addr().String()
}

func TestALANThatDropsLargeFramesIsNotUsed(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.open("host-a", "host-b")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	peer := Peer{ID: "host-b", Addresses: []string{narrow(t, s.peers[1].Addresses[0], 6000), s.peers[1].Addresses[1]}}
	conn, lan, err := s.logs["host-a"].stream.dial(ctx, peer, kindSession, "host-b")
	must(t, err)
	conn.Close()
	if lan != 1 {
		t.Errorf("dial() used LAN %d, where a greeting gets no answer; want LAN 1", lan)
	}
}

// Raft pools several connections to each peer, and would wait for each of them to time out.
func TestTimeoutClosesAllConnsOnLAN(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.open("host-a", "host-b")
	must(t, s.logs["host-a"].running().setLineage(s.logs["host-a"].successor(replicated.Lineage{})))
	a, b := s.logs["host-a"].running().layer, s.logs["host-b"].running().self
	var conns []net.Conn
	for range 2 {
		c, err := a.Dial(b.Server().Address, patience)
		must(t, err)
		defer c.Close()
		conns = append(conns, c)
	}
	must(t, conns[0].SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	if _, err := conns[0].Read(make([]byte, 1)); err == nil {
		t.Fatal("Read() returned data although no request was sent; want a timeout")
	}
	if err := conns[1].SetReadDeadline(time.Now()); err == nil {
		t.Error("the second connection over the dead LAN is still open")
	}
	if got := s.logs["host-a"].stream.lansOf(s.peers[1]); got[0] != 1 {
		t.Errorf("LAN %d is tried first now; want the other one, 1", got[0])
	}
}
