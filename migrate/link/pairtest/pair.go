// Package pairtest connects the source and the destination of a move over loopback, for tests.
package pairtest

import (
	"net"
	"testing"

	"bumpless/migrate/link"
	"bumpless/migrate/link/linktest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Files issues a certificate for the named host and returns its paths.
func Files(s *linktest.Site, name string) link.Files {
	cert, key, ca := s.Host(name)
	return link.Files{Cert: cert, Key: key, CA: ca}
}

// Connect returns both ends of a TLS connection from a source named "src" to a destination named "dst".
func Connect(t testing.TB) (c, peer link.Conn, raw *net.TCPConn) {
	t.Helper()
	site := linktest.NewSite(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	dialled, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	accepted, err := l.Accept()
	must(t, err)
	mine, err := Files(site, "src").Load()
	must(t, err)
	theirs, err := Files(site, "dst").Load()
	must(t, err)
	raw = dialled.(*net.TCPConn)
	c, err = link.Client(raw, mine, "dst", new(link.Meter))
	must(t, err)
	peer, err = link.Server(accepted.(*net.TCPConn), theirs, "src", new(link.Meter))
	must(t, err)
	go func() { _ = peer.Handshake() }() // a failure also shows at the client
	must(t, c.Handshake())
	return c, peer, raw
}
