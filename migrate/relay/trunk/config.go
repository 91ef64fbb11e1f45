package trunk

import (
	"crypto/tls"
	"log/slog"
)

// MaxConnections is the maximum number of data connections.
const MaxConnections = 64

// Config configures one end of the connections between two relays. Both ends use the same values, except for Peer,
// PeerName and TLS.
type Config struct {
	Peer     string // host:port
	PeerName string // the name that the peer's certificate must be valid for
	TLS      *tls.Config
	// Revoked, if not nil, is called periodically for each connection to check whether the peer's certificate is
	// revoked.
	Revoked func(serial string) bool
	// Connections is the number of data connections that the Dialer keeps open, from 1 to MaxConnections.
	Connections int
	// RateMbitPerS limits the send rate; 0 means no limit. ReserveMbitPerS is the part of it that is reserved for this
	// host's other traffic.
	RateMbitPerS, ReserveMbitPerS int
	// Instance is a random ID of this process. A Dialer that receives its own ID has connected to itself. If Instance
	// is empty, the Acceptor generates one.
	Instance string
	// Memory limits the data in flight on all streams together.
	Memory *Memory
	Log    *slog.Logger
}
