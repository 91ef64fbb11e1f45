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

// managedPorts are those of a manager that lets the destination's guest run only after the
// source's hypervisor has finished: libvirt's. Proxmox has no return path. See switchover.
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

// send carries a connection of this host's hypervisor to the peer's site.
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
			s.Reset(fmt.Errorf("%w: %w", errSource, back)) // unless the stream has failed itself
			reset(c)                                       // ends the other way, too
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
	r.ended(e, sw, cmp.Or(s.Err(), back, err)) // what ended both ways comes first
}

// errSource is the end of a connection by the hypervisor here.
var errSource = errors.New("ended by the source's hypervisor (cancelled?)")

// refuse a migration that the pair cannot carry. To connect without it would send the guest's
// memory in the clear, which whoever cuts the line between the relays could bring about.
func (r *relay) refuse(c *net.TCPConn, e *entry, why error) {
	reset(c)
	m := r.o.journal.end(e, Failed, fmt.Sprintf("refused: %v. It was not sent without the pair, which encrypts: to do so, end the relay here", why))
	r.o.Log.Warn("a migration is refused", "from", m.From, "to", m.To, "reason", why)
}

// counted notes what the hypervisor has sent.
type counted struct {
	in io.Reader
	e  *entry
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.in.Read(b)
	c.e.taken.Add(int64(n))
	return n, err
}

// looks are the first bytes of what is carried as bytes, with what the user could change.
var looks = []struct{ begins, kind, note string }{
	{"\x11\x22\x33\x44", "multifd channel", "carried as bytes: without multifd (--parallel) the relay sends less and stops the guest later; it has several connections itself"},
	{"\x16\x03", "TLS", "carried as bytes: without the hypervisor's own TLS (--tls) the relay sends less, and it encrypts too"},
	{"\x00\x00\x00\x03", "NBD", ""}, // a disk: the client's flags, behind the server's greeting
	{"SSH-", "ssh", "carried as bytes, at the speed that ssh's own window allows: move without ssh, the relay encrypts"},
}

const qemuMagic = "QEVM"

// forward what the source sends, as what it turns out to be.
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
		for _, l := range looks {
			if bytes.HasPrefix(head, []byte(l.begins)) {
				m.Kind, m.Note = l.kind, l.note
			}
		}
	})
	return s.CopyFrom(in)
}

// ended logs how, once for each connection.
func (r *relay) ended(e *entry, sw *switchover, err error) {
	state, note := Done, ""
	took, stopped := sw.took()
	switch {
	case errors.Is(err, errRolledBack):
		state, note = RolledBack, err.Error()
	case stopped: // what comes after the hand-over does not count
	case err != nil:
		state, note = Failed, err.Error()
	}
	e.change(func(m *Migration) { m.StopMs = float64(took.Microseconds()) / 1e3 })
	m := r.o.journal.end(e, state, note)
	words := []any{"kind", m.Kind, "from", m.From, "to", m.To, "outcome", state, "seconds", m.Seconds, "taken_mb", m.TakenBytes / 1e6, "link_mb", m.LinkBytes / 1e6}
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

// receive connects to where a connection of the peer's site was going.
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
			s.Reset(fmt.Errorf("the destination's end: %w", err))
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
		s.Reset(fmt.Errorf("the destination's end: %w", err))
	}
	both.Wait()
	_ = c.Close()
}

// connectWait is how long a target may take to answer.
const connectWait = 10 * time.Second

// connect to the stream's target, if the peer may reach it, and for no longer than the stream is
// there.
func (r *relay) connect(s *trunk.Stream) (*net.TCPConn, error) {
	to := s.Target()
	address, err := netip.ParseAddrPort(to.Address)
	if err != nil {
		return nil, fmt.Errorf("connect to %.80q: %w", to.Address, err)
	}
	if err := r.o.allows(address); err != nil {
		return nil, err
	}
	d := net.Dialer{Timeout: connectWait}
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

// allows tells whether the peer may have this relay connect there.
func (s *settings) allows(to netip.AddrPort) error {
	known := false
	for _, p := range s.ports {
		known = known || p.has(to.Port())
	}
	if !known {
		return fmt.Errorf("port %d of %s is none of a migration here: add it to --ports", to.Port(), to.Addr())
	}
	for _, p := range s.serve {
		if p.Contains(to.Addr().Unmap()) {
			return nil
		}
	}
	if len(s.serve) == 0 && isOwn(to.Addr()) {
		return nil
	}
	return fmt.Errorf("%s is not served here: it is no address of this host, and not in --serve", to.Addr())
}

// isOwn tells whether the address is this host's.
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
