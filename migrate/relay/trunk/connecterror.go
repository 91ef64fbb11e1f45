package trunk

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
)

// connectErrors tracks why connections to the peer fail, so that each reason is logged only once.
type connectErrors struct {
	now    string          // the latest reason, or "" after a success
	logged map[string]bool // the reasons logged since the last success
	once   bool            // a connection has succeeded at least once
}

// maxLogged limits how many different connection errors are logged between two successful connections.
const maxLogged = 10

// ConnectError returns the reason for the latest connection failure, or "" if a connection has succeeded since.
func (d *Dialer) ConnectError() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.connectErrs.now
}

// markConnected records a successful connection to the peer.
func (d *Dialer) markConnected() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.connectErrs.once || d.connectErrs.now != "" {
		d.cfg.Log.Info("connected to the peer", "peer", d.cfg.Peer)
	}
	d.connectErrs = connectErrors{once: true}
}

// report records a connection failure. It logs each distinct reason once, not on every retry.
func (d *Dialer) report(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	t, why := &d.connectErrs, reason(err, d.cfg.Peer)
	t.now = why
	if t.logged[why] || len(t.logged) >= maxLogged {
		return
	}
	if t.logged == nil {
		t.logged = map[string]bool{}
	}
	t.logged[why] = true
	d.cfg.Log.Warn("a connection to the peer is lost or cannot be made; retrying", "peer", d.cfg.Peer, "reason", why)
}

// reason describes a connection failure, with advice. It omits port numbers, which differ on each attempt.
func reason(err error, peer string) string {
	var op *net.OpError
	switch {
	case err == nil:
		return "the peer has closed a connection"
	case errors.As(err, &op) && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate"):
		// This is how crypto/tls reports a certificate alert from the peer.
		return fmt.Sprintf("%s refuses this host's certificate (%v); check that --cert belongs to this host, "+
			"is signed by the peer's CA and is not revoked; the peer's log has the details", peer, op.Err)
	case op != nil:
		return op.Err.Error()
	case errors.Is(err, io.EOF):
		return fmt.Sprintf("%s closed the connection during the handshake; "+
			"check that it runs a relay of the same release; the peer's log has the details", peer)
	}
	return err.Error()
}
