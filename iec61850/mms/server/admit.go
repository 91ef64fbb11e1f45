package server

import (
	"cmp"
	"crypto/tls"
	"net"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Limits of the number of connections. A newcomer is never turned away: it evicts another connection. Waiting
// connections and associations are counted separately, so a peer that cannot authenticate evicts no association.
const (
	maxWaiting      = 64
	maxAssociations = 64
)

// A dead peer must not keep its control blocks. The kernel probes an idle connection after keepAlive, and closes a
// connection whose probes or data stay unacknowledged for deadPeer.
const (
	keepAlive = 5 * time.Second
	deadPeer  = 20 * time.Second
)

// admit adds a connection to the waiting connections.
func (s *Server) admit(nc net.Conn) *conn {
	c := &conn{
		server: s, stream: nc, socket: nc, active: time.Now(),
		sending: make(chan struct{}, 1), wake: make(chan struct{}, 1), done: make(chan struct{}),
	}
	if secure, ok := nc.(*tls.Conn); ok {
		c.socket = secure.NetConn()
	}
	c.client.Addr = nc.RemoteAddr()
	c.source = c.client.Addr.String()
	if host, _, err := net.SplitHostPort(c.source); err == nil {
		c.source = host
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.makeRoom(false, maxWaiting)
	if s.conns = append(s.conns, c); s.ctx.Err() != nil {
		s.drop(c)
	}
	return c
}

// makeRoom evicts one waiting connection or one association if there are limit of them. It spares connections that
// receive reports or use a control. Of the others, it evicts the longest idle connection of the busiest address.
func (s *Server) makeRoom(associated bool, limit int) {
	var candidates []*conn
	sources := map[string]int{}
	for _, c := range s.conns {
		if c.associated == associated {
			candidates = append(candidates, c)
			sources[c.source]++
		}
	}
	if len(candidates) < limit {
		return
	}
	working := map[*conn]int{}
	for _, b := range s.blocks {
		if b.enabled {
			working[b.owner] = 1
		}
	}
	for _, ctl := range s.controls {
		working[ctl.user()] = 1
	}
	s.drop(slices.MinFunc(candidates, func(a, b *conn) int {
		return cmp.Or(working[a]-working[b], sources[b.source]-sources[a.source], a.active.Compare(b.active))
	}))
}

// drop closes a connection and frees what it has reserved.
func (s *Server) drop(c *conn) {
	if c.closed() {
		return
	}
	close(c.done)
	c.socket.Close() // not the TLS connection, whose Close waits for the peer
	s.conns = slices.DeleteFunc(s.conns, func(other *conn) bool { return other == c })
	s.release(c)
}

// release frees the control blocks and the selections of a connection.
func (s *Server) release(c *conn) {
	for _, b := range s.blocks {
		if b.owner == c {
			b.disconnect()
		}
	}
	for _, ctl := range s.controls {
		if ctl.selector == c {
			ctl.selector = nil
		}
	}
}

// detectDeadPeer makes the kernel close a TCP connection whose peer has vanished.
func detectDeadPeer(socket net.Conn) error {
	tcp, ok := socket.(*net.TCPConn)
	if !ok {
		return nil
	}
	if err := tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: keepAlive, Interval: keepAlive}); err != nil {
		return err
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	var optionErr error
	err = raw.Control(func(fd uintptr) {
		optionErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(deadPeer.Milliseconds()))
	})
	return cmp.Or(err, optionErr)
}
