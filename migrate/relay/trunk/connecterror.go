package trunk

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
)

// trouble is why connections to the peer are lost or cannot be made.
type trouble struct {
	now  string          // "": none
	said map[string]bool // since there was a connection
	once bool            // there has been one
}

// maxSaid reasons are logged until there is a connection again.
const maxSaid = 10

// Trouble is the last reason why a connection could not be made; "" if there was none since one
// was.
func (d *Dialer) Trouble() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.trouble.now
}

// well notes that the peer answers.
func (d *Dialer) well() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.trouble.once || d.trouble.now != "" {
		d.cfg.Log.Info("connected to the peer", "peer", d.cfg.Peer)
	}
	d.trouble = trouble{once: true}
}

// report each reason once, not at each try.
func (d *Dialer) report(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	t, why := &d.trouble, reason(err, d.cfg.Peer)
	t.now = why
	if t.said[why] || len(t.said) >= maxSaid {
		return
	}
	if t.said == nil {
		t.said = map[string]bool{}
	}
	t.said[why] = true
	d.cfg.Log.Warn("a connection to the peer is lost or cannot be made; it is tried again", "peer", d.cfg.Peer, "reason", why)
}

// reason of a failure, with what would help. It leaves out the ports, which differ at each try.
func reason(err error, peer string) string {
	var op *net.OpError
	switch {
	case err == nil:
		return "the peer has closed a connection"
	case errors.As(err, &op) && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate"): // crypto/tls on an alert
		return fmt.Sprintf("%s refuses this host's certificate (%v): is --cert the one of this host, with the ca.crt that is there too, and not revoked? The log there says why", peer, op.Err)
	case op != nil:
		return op.Err.Error()
	case errors.Is(err, io.EOF):
		return fmt.Sprintf("%s closes the connection without a greeting: is a relay of this release there? Its log says why", peer)
	}
	return err.Error()
}
