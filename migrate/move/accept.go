package move

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/listener"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/timeout"
)

// peer is an incoming connection, together with the HELLO message that it sent.
type peer struct {
	slot
	raw   *net.TCPConn
	hello hello
}

// accept listens until the source host has opened all connections for this move, and then answers the source's HELLO
// message.
func (d *destination) accept(ctx context.Context) error {
	config, err := d.cfg.TLS.Load()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	peers, refusals := make(chan peer), make(chan listener.Refusals)
	guard := listener.Guard{Report: func(r listener.Refusals) {
		select {
		case refusals <- r:
		case <-ctx.Done():
		}
	}}
	listeners, err := listenAvailable(d.cfg.Listen)
	if err != nil {
		return err
	}
	var addresses []string
	for _, l := range listeners {
		defer l.Close()
		addresses = append(addresses, l.Addr().String())
		go guard.Serve(l, func(conn net.Conn) (func(), error) {
			c, err := d.handshake(ctx, listener.TCP(conn), config)
			return func() {
				select {
				case peers <- c:
				case <-ctx.Done():
					conn.Close()
				}
			}, err
		})
	}
	d.daemon.Report(migratorapi.Event{
		Phase:     migratorapi.Connecting,
		AtMs:      d.atMs(),
		Addresses: addresses,
	})
	for left := -1; left != 0; {
		select {
		case r := <-refusals:
			d.reportRefusals(r)
		case c := <-peers:
			if err := d.admit(c); err != nil {
				d.reportRefusals(listener.Refusals{Count: 1, From: c.raw.RemoteAddr(), Reason: err})
				c.raw.Close()
				continue
			}
			left = d.source.missing()
		case err := <-d.source.failed:
			return err
		case <-ctx.Done():
			return timeout.Error(ctx, "waiting for the source's migrator")
		}
	}
	ended, err := d.allocation.Wait(0)
	if err != nil {
		return err
	}
	err = writeHello(d.source.slots[0].conn, hello{
		Move:            d.cfg.Move,
		Guest:           d.cfg.Guest,
		Total:           len(d.source.slots),
		Slots:           d.source.kept,
		Kinds:           int(link.LastKind),
		Seeded:          d.seed != nil,
		Pings:           true,
		Allocating:      !ended,
		ResumeLatencyMs: min(max(0, d.cfg.ResumeLatencyMs), migratorapi.MaxResumeLatencyMs),
	})
	if err == nil && !ended {
		go d.reportAllocation()
	}
	return err
}

// reportRefusals reports connections of unknown clients or of another move. The move goes on, because its source may
// still connect.
func (d *destination) reportRefusals(r listener.Refusals) {
	d.daemon.Report(migratorapi.Event{
		Phase:  migratorapi.Connecting,
		AtMs:   d.atMs(),
		Result: &migratorapi.Result{Outcome: migratorapi.Refused, Reason: r.String()},
	})
}

// listenAvailable listens on each address that this machine currently has, so that a move can use one LAN while the
// other is down. It fails only if no address is available.
func listenAvailable(addresses []string) (listeners []net.Listener, err error) {
	interfaces, err := listener.ReadInterfaces()
	errs := []error{err}
	for _, a := range addresses {
		l, err := net.Listen("tcp", a)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		// If this fails, the port is reachable from more networks, which is better than a move that fails.
		_ = interfaces.Bind(l.(*net.TCPListener), l.Addr().(*net.TCPAddr).AddrPort().Addr())
		listeners = append(listeners, l)
	}
	if len(listeners) == 0 {
		return nil, fmt.Errorf("listen for the source's migrator: %w", errors.Join(errs...))
	}
	return listeners, nil
}

// handshake performs the TLS handshake on an incoming connection, checks the peer's certificate and reads the peer's
// first message (HELLO).
func (d *destination) handshake(ctx context.Context, raw *net.TCPConn, config *tls.Config) (c peer, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c.raw = raw
	if c.conn, err = link.Server(raw, config, d.cfg.Peer, &d.source.meter); err != nil {
		return c, err
	}
	if err = c.conn.HandshakeContext(ctx); err != nil {
		return c, err
	}
	if err = c.conn.SetReadDeadline(time.Now().Add(dialTimeout)); err != nil {
		return c, err
	}
	// The small buffer is for frame headers. Large batches bypass it and are not copied twice.
	c.reader = link.NewReader(bufio.NewReader(c.conn))
	if c.hello, err = readHello(c.reader, d.cfg.Move, d.cfg.Guest); err != nil {
		return c, err
	}
	return c, c.conn.SetReadDeadline(time.Time{})
}

// admit adds an incoming connection to the move. The HELLO message on the first connection announces how many
// connections the source will open.
func (d *destination) admit(c peer) error {
	if err := d.sameDisks(c.hello); err != nil {
		return err
	}
	switch {
	case d.source.slots == nil:
		d.source.slots = make([]slot, c.hello.Total)
	case len(d.source.slots) != c.hello.Total:
		return fmt.Errorf("connection %d of %d, but the first connection announced %d in all",
			c.hello.Connection, c.hello.Total, len(d.source.slots))
	case d.source.slots[c.hello.Connection].taken():
		return fmt.Errorf("the source opened connection number %d twice", c.hello.Connection)
	}
	if c.hello.Connection == 0 {
		h, err := digest.NewHasher(c.hello.Key)
		if err != nil {
			return err
		}
		if c.hello.Standby && !d.cfg.Standby {
			return errors.New("the source is a standby, but this host expects a move")
		}
		if c.hello.Standby {
			d.life.rest()
		} else if d.cfg.Standby { // the move took the standby over before its source had started
			d.life.begin(0)
		}
		d.memory.Hasher = h
		d.source.kept = min(c.hello.Slots, slotsFor(d.cfg.DeltaCacheMiB, d.cfg.RAMBytes, len(d.source.slots)))
	} else if len(c.hello.Key) != 0 {
		return errors.New("the source sent the key for the memory digest on a connection other than the first")
	}
	d.source.slots[c.hello.Connection] = c.slot
	return nil
}

// sameDisks rejects a source with a different number of local disks, because a disk would not be handed over.
func (d *destination) sameDisks(h hello) error {
	if h.Disks != d.cfg.LocalDisks {
		return fmt.Errorf("the source has %d local disks and the destination has %d; the hosts' configurations differ",
			h.Disks, d.cfg.LocalDisks)
	}
	return nil
}
