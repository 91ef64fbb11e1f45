package relay

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"bumpless/migrate/relay/trunk"
)

// managedPorts are libvirt's migration ports. libvirt starts the guest at the destination only after the source has
// finished, so the relay can safely abort a migration on these ports even after the device state has been sent.
// Proxmox's ports are not listed, because its source does not wait for the destination's confirmation. See the type
// switchover.
var managedPorts = []portRange{{49152, 49215}}

func managed(address string) bool {
	a, err := netip.ParseAddrPort(address)
	if err != nil {
		return false
	}
	for _, r := range managedPorts {
		if r.has(a.Port()) {
			return true
		}
	}
	return false
}

// send forwards a connection from a local hypervisor to the address to at the peer's site.
func (r *relay) send(c *net.TCPConn, to string) {
	target := trunk.Target{Address: to, From: c.RemoteAddr().String()}
	s, err := r.dialer.Open(target)
	e := r.o.journal.begin(target, s)
	if err != nil {
		r.refuse(c, e, err)
		return
	}
	sw := newSwitchover(c, r.o.MaxStop, managed(to))
	var back error
	var both sync.WaitGroup
	both.Go(func() {
		if back = s.CopyTo(sw); back != nil {
			s.Reset(fmt.Errorf("%w: %w", errSource, back)) // no effect if the stream has already failed
			reset(c)                                       // also ends the other direction
			return
		}
		sw.closed()
		_ = c.CloseWrite() // the source may have gone
	})
	err = r.forward(s, e, sw, &counted{in: c, e: e})
	if err == nil {
		err = s.CloseWrite()
	}
	if err != nil {
		s.Reset(fmt.Errorf("%w: %w", errSource, err))
	}
	both.Wait()
	_ = c.Close()
	r.ended(e, sw, cmp.Or(s.Err(), back, err)) // the stream's error is the root cause
}

// errSource means that the local hypervisor has closed or reset the connection.
var errSource = errors.New("ended by the source's hypervisor (cancelled?)")

// refuse rejects a migration that cannot be forwarded to the peer. There is no fallback to a direct connection. An
// attacker who cuts the link between the relays could otherwise force the guest's memory to be sent unencrypted.
func (r *relay) refuse(c *net.TCPConn, e *entry, why error) {
	reset(c)
	m := r.o.journal.end(e, Failed, fmt.Sprintf("refused: %v. "+
		"To migrate without the relays, and without their encryption, stop the relay on this host", why))
	r.o.Log.Warn("a migration is refused", "from", m.From, "to", m.To, "reason", why)
}

// counted is a reader that counts the bytes received from the hypervisor.
type counted struct {
	in io.Reader
	e  *entry
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.in.Read(b)
	c.e.taken.Add(int64(n))
	return n, err
}

// signatures identify, by their first bytes, the protocols that the relay forwards unchanged. note is advice for the
// user.
var signatures = []struct{ begins, kind, note string }{
	{
		"\x11\x22\x33\x44", "multifd channel",
		"carried as bytes, not optimized: migrate without multifd (--parallel), so that the relay can send less " +
			"and choose when to stop the guest; the relay uses several connections itself",
	},
	{
		"\x16\x03", "TLS",
		"carried as bytes, not optimized: migrate without the hypervisor's TLS (--tls), so that the relay can " +
			"send less; the relay encrypts the data itself",
	},
	{"\x00\x00\x00\x03", "NBD", ""}, // a disk migration; these are the first bytes that an NBD client sends
	{
		"SSH-", "ssh",
		"carried as bytes, and limited by ssh's window size: migrate without ssh; the relay encrypts the data itself",
	},
}

const qemuMagic = "QEVM"

// forward detects the protocol from the first bytes. It optimizes a QEMU stream, and forwards anything else unchanged.
func (r *relay) forward(s *trunk.Stream, e *entry, sw *switchover, in io.Reader) error {
	head := make([]byte, 0, trunk.PieceSize)
	for len(head) < len(qemuMagic) {
		n, err := in.Read(head[len(head):cap(head)])
		head = head[:len(head)+n]
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		if !bytes.HasPrefix([]byte(qemuMagic), head[:min(len(head), len(qemuMagic))]) {
			break
		}
	}
	in = io.MultiReader(bytes.NewReader(head), in)
	if bytes.HasPrefix(head, []byte(qemuMagic)) {
		e.change(func(m *Migration) { m.Kind = "QEMU" })
		return newMover(r.o, s, e, sw).run(in)
	}
	e.change(func(m *Migration) {
		m.Kind = "bytes"
		for _, l := range signatures {
			if bytes.HasPrefix(head, []byte(l.begins)) {
				m.Kind, m.Note = l.kind, l.note
			}
		}
	})
	return s.CopyFrom(in)
}

// ended records and logs the outcome of a connection.
func (r *relay) ended(e *entry, sw *switchover, err error) {
	state, note := Done, ""
	took, stopped := sw.downtime()
	switch {
	case errors.Is(err, errRolledBack):
		state, note = RolledBack, err.Error()
	case stopped: // the destination has the guest, so later errors do not matter
	case err != nil:
		state, note = Failed, err.Error()
	}
	e.change(func(m *Migration) { m.StopMs = float64(took.Microseconds()) / 1e3 })
	m := r.o.journal.end(e, state, note)
	words := []any{"kind", m.Kind, "from", m.From, "to", m.To, "outcome", state, "seconds", m.Seconds,
		"taken_mb", m.TakenBytes / 1e6, "link_mb", m.LinkBytes / 1e6}
	if stopped {
		words = append(words, "stop_ms", m.StopMs)
	}
	if m.Note != "" {
		words = append(words, "note", m.Note)
	}
	if state == Done {
		r.o.Log.Info("carried", words...)
		return
	}
	r.o.Log.Warn("not carried to its end", words...)
}

// receive connects a stream from the peer to its original destination, and forwards data in both directions.
func (r *relay) receive(s *trunk.Stream) {
	c, err := r.connect(s)
	if err != nil {
		r.o.Log.Warn("a migration from the peer is refused", "to", s.Target().Address, "reason", err)
		s.Reset(err)
		return
	}
	s.Begin()
	var both sync.WaitGroup
	both.Go(func() {
		if err := s.CopyTo(c); err != nil {
			s.Reset(fmt.Errorf("connection to the destination hypervisor: %w", err))
			reset(c)
			return
		}
		_ = c.CloseWrite() // the destination may have gone
	})
	err = s.CopyFrom(c)
	if err == nil {
		err = s.CloseWrite()
	}
	if err != nil {
		s.Reset(fmt.Errorf("connection to the destination hypervisor: %w", err))
	}
	both.Wait()
	_ = c.Close()
}

// connectTimeout limits connecting to a stream's target.
const connectTimeout = 10 * time.Second

// connect dials the stream's target if the peer is allowed to reach it. It gives up when the stream fails.
func (r *relay) connect(s *trunk.Stream) (*net.TCPConn, error) {
	to := s.Target()
	address, err := netip.ParseAddrPort(to.Address)
	if err != nil {
		return nil, fmt.Errorf("connect to %.80q: %w", to.Address, err)
	}
	if err := r.o.allows(address); err != nil {
		return nil, err
	}
	d := net.Dialer{Timeout: connectTimeout}
	if from, err := netip.ParseAddrPort(to.From); err == nil && r.o.Transparent {
		d.LocalAddr = &net.TCPAddr{IP: from.Addr().AsSlice()}
		d.Control = transparent
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-s.Failed():
			cancel()
		case <-ctx.Done():
		}
	}()
	c, err := d.DialContext(ctx, "tcp", address.String())
	if err != nil {
		return nil, err
	}
	return c.(*net.TCPConn), nil
}

// allows returns an error unless the address is one to which the peer relay may forward migrations (--serve and
// --ports).
func (s *settings) allows(to netip.AddrPort) error {
	known := false
	for _, p := range s.ports {
		known = known || p.has(to.Port())
	}
	if !known {
		return fmt.Errorf("port %d of %s is not a migration port of this relay; add it to --ports",
			to.Port(), to.Addr())
	}
	for _, p := range s.serve {
		if p.Contains(to.Addr().Unmap()) {
			return nil
		}
	}
	if len(s.serve) == 0 && isOwn(to.Addr()) {
		return nil
	}
	return fmt.Errorf("%s is not served by this relay; add it to --serve", to.Addr())
}

// isOwn reports whether the address belongs to this host.
func isOwn(a netip.Addr) bool {
	if a.IsLoopback() {
		return true
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return false
	}
	for _, one := range all {
		if n, ok := one.(*net.IPNet); ok && n.IP.Equal(a.AsSlice()) {
			return true
		}
	}
	return false
}
