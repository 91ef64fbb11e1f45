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

// peer is a connection that has introduced itself, or failed to.
type peer struct {
	slot
	raw   *net.TCPConn
	hello hello
	err   error
}

// maxHandshakes at a time. Each may take dialTimeout to say nothing: a stranger must not keep
// the right peer waiting.
const maxHandshakes = 64

// accept waits until all connections of the source are there.
func (d *destination) accept(ctx context.Context) error {
	config, err := d.cfg.TLS.Load()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	peers, handshakes := make(chan peer), make(chan struct{}, maxHandshakes)
	listeners, err := listenWhere(d.cfg.Listen)
	if err != nil {
		return err
	}
	var addresses []string
	for _, l := range listeners {
		defer l.Close()
		addresses = append(addresses, l.Addr().String())
		go d.acceptOn(ctx, l, config, peers, handshakes)
	}
	d.daemon.Report(gatewayapi.Event{Phase: gatewayapi.Connecting, AtMs: gatewayapi.Ms(time.Since(d.began)), Addresses: addresses})
	for left := -1; left != 0; {
		select {
		case c := <-peers:
			if c.err == nil {
				c.err = d.admit(c)
			}
			if c.err != nil {
				// A stranger, or a source of another move: refused, and said;
				// the right one may still come.
				d.daemon.Report(gatewayapi.Event{Phase: gatewayapi.Connecting, AtMs: gatewayapi.Ms(time.Since(d.began)),
					Result: &gatewayapi.Result{Outcome: gatewayapi.Refused, Reason: fmt.Sprintf("connection from %s refused: %v", c.raw.RemoteAddr(), c.err)}})
				c.raw.Close()
				continue
			}
			left = d.source.missing() + d.exports.Missing()
		case <-ctx.Done():
			return timeout.Error(ctx, "waiting for the source's gateway")
		}
	}
	return writeHello(d.source.slots[0].conn, hello{Move: d.cfg.Move, Guest: d.cfg.Guest, Total: len(d.source.slots), Slots: d.source.kept, Kinds: int(link.LastKind), Pings: true,
		ResumeLatencyMs: min(max(0, d.cfg.ResumeLatencyMs), gatewayapi.MaxResumeLatencyMs)})
}

// listenWhere listens at each address that this machine has just now: a LAN may be away,
// and a move goes over the other one. It fails when there is none.
func listenWhere(addresses []string) (listeners []net.Listener, err error) {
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

func (d *destination) acceptOn(ctx context.Context, l net.Listener, config *tls.Config, peers chan<- peer, handshakes chan struct{}) {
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

// handshake checks a connection's certificate and reads its HELLO.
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
	// A small buffer, for headers: a batch goes past it, and is not copied twice.
	c.reader = link.NewReader(bufio.NewReader(c.conn))
	if c.hello, c.err = readHello(c.reader, d.cfg.Move, d.cfg.Guest); c.err != nil {
		return c
	}
	c.err = c.conn.SetReadDeadline(time.Time{})
	return c
}

// admit gives a connection its place; the first one says how many there are.
func (d *destination) admit(c peer) error {
	if err := d.sameDisks(c.hello); err != nil {
		return err
	}
	if c.hello.Disk > 0 {
		return d.exports.Connect(c.hello.Disk, c.conn, c.raw)
	}
	switch {
	case d.source.slots == nil:
		d.source.slots = make([]slot, c.hello.Total)
	case len(d.source.slots) != c.hello.Total:
		return fmt.Errorf("connection %d of %d, the first one said %d in all", c.hello.Connection, c.hello.Total, len(d.source.slots))
	case d.source.slots[c.hello.Connection].taken():
		return fmt.Errorf("a second connection %d", c.hello.Connection)
	}
	if c.hello.Connection == 0 {
		h, err := digest.NewHasher(c.hello.Key)
		if err != nil {
			return err
		}
		d.memory.Hasher = h
		d.source.kept = min(c.hello.Slots, slotsFor(d.cfg.DeltaCacheMiB, d.cfg.RAMBytes, len(d.source.slots)))
	} else if len(c.hello.Key) != 0 {
		return errors.New("a key outside connection 0")
	}
	d.source.slots[c.hello.Connection] = c.slot
	return nil
}

// sameDisks refuses a source with other disks: one of the two would wait in vain.
func (d *destination) sameDisks(h hello) error {
	if h.Disks != len(d.cfg.LocalDisks) {
		return fmt.Errorf("the source has %d local disks, here are %d: the hosts' site files differ", h.Disks, len(d.cfg.LocalDisks))
	}
	return nil
}
