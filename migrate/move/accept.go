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
	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/link"
	"bumpless/migrate/timeout"
)

// peer is an incoming connection, together with the HELLO message that it sent or the error from its TLS handshake.
type peer struct {
	slot
	raw   *net.TCPConn
	hello hello
	err   error
}

// maxHandshakes is the number of concurrent handshakes. An idle client occupies one for up to dialTimeout, so there
// must be enough that unknown clients cannot delay the real source.
const maxHandshakes = 64

// accept listens until the source host has opened all connections for this move, and then answers the source's HELLO
// message.
func (d *destination) accept(ctx context.Context) error {
	config, err := d.cfg.TLS.Load()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	peers, handshakes := make(chan peer), make(chan struct{}, maxHandshakes)
	listeners, err := listenAvailable(d.cfg.Listen)
	if err != nil {
		return err
	}
	var addresses []string
	for _, l := range listeners {
		defer l.Close()
		addresses = append(addresses, l.Addr().String())
		go d.acceptOn(ctx, l, config, peers, handshakes)
	}
	d.daemon.Report(gatewayapi.Event{
		Phase:     gatewayapi.Connecting,
		AtMs:      gatewayapi.Ms(time.Since(d.began)),
		Addresses: addresses,
	})
	for left := -1; left != 0; {
		select {
		case c := <-peers:
			if c.err == nil {
				c.err = d.admit(c)
			}
			if c.err != nil {
				// The connection comes from an unknown client or belongs to another move. Reject and report it, but
				// keep listening, because this move's source host may still connect.
				reason := fmt.Sprintf("connection from %s refused: %v", c.raw.RemoteAddr(), c.err)
				d.daemon.Report(gatewayapi.Event{
					Phase:  gatewayapi.Connecting,
					AtMs:   gatewayapi.Ms(time.Since(d.began)),
					Result: &gatewayapi.Result{Outcome: gatewayapi.Refused, Reason: reason},
				})
				c.raw.Close()
				continue
			}
			left = d.source.missing()
		case <-ctx.Done():
			return timeout.Error(ctx, "waiting for the source's gateway")
		}
	}
	return writeHello(d.source.slots[0].conn, hello{
		Move:            d.cfg.Move,
		Guest:           d.cfg.Guest,
		Total:           len(d.source.slots),
		Slots:           d.source.kept,
		Kinds:           int(link.LastKind),
		Pings:           true,
		ResumeLatencyMs: min(max(0, d.cfg.ResumeLatencyMs), gatewayapi.MaxResumeLatencyMs),
	})
}

// listenAvailable listens on each address that this machine currently has, so that a move can use one LAN while the
// other is down. It fails only if no address is available.
func listenAvailable(addresses []string) (listeners []net.Listener, err error) {
	var errs []error
	for _, a := range addresses {
		l, err := net.Listen("tcp", a)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		listeners = append(listeners, l)
	}
	if len(listeners) == 0 {
		return nil, fmt.Errorf("listen for the source's gateway: %w", errors.Join(errs...))
	}
	return listeners, nil
}

func (d *destination) acceptOn(
	ctx context.Context, l net.Listener, config *tls.Config, peers chan<- peer, handshakes chan struct{},
) {
	for {
		select {
		case handshakes <- struct{}{}:
		case <-ctx.Done():
			return
		}
		raw, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer func() { <-handshakes }()
			c := d.handshake(ctx, raw.(*net.TCPConn), config)
			select {
			case peers <- c:
			case <-ctx.Done():
				raw.Close()
			}
		}()
	}
}

// handshake performs the TLS handshake on an incoming connection, checks the peer's certificate and reads the peer's
// first message (HELLO).
func (d *destination) handshake(ctx context.Context, raw *net.TCPConn, config *tls.Config) (c peer) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c.raw = raw
	if c.conn, c.err = link.Server(raw, config, d.cfg.Peer, &d.source.meter); c.err != nil {
		return c
	}
	if c.err = c.conn.HandshakeContext(ctx); c.err != nil {
		return c
	}
	if c.err = c.conn.SetReadDeadline(time.Now().Add(dialTimeout)); c.err != nil {
		return c
	}
	// The small buffer is for frame headers. Large batches bypass it and are not copied twice.
	c.reader = link.NewReader(bufio.NewReader(c.conn))
	if c.hello, c.err = readHello(c.reader, d.cfg.Move, d.cfg.Guest); c.err != nil {
		return c
	}
	c.err = c.conn.SetReadDeadline(time.Time{})
	return c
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
