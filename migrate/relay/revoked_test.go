package relay

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// An attacker has a second certificate with the name of the source's relay. Revoking that certificate must close the
// attacker's connections and prevent new ones, without affecting the real relay's migration.
func TestRevokedCertIsDisconnected(t *testing.T) {
	p := newPair(t, nil)
	p.serve(t, digest)
	c, data := p.dial(t), noise(1, 8<<20)
	_, err := c.Write(data[:4<<20])
	must(t, err)

	thief := p.near
	p.site.Host("near") // overwrites the files; the near relay has already loaded its certificate
	thief.Listen, thief.Intercept, thief.Status =
		fmt.Sprint("127.0.0.1:", freePort(t)), freePort(t), filepath.Join(t.TempDir(), "status")
	thief.Forward = []string{fmt.Sprint("127.0.0.1:", freePort(t), "=", p.target)}
	thief.CRL = "" // an attacker ignores the CRL
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, thief, false) }()
	defer func() {
		stop()
		must(t, <-ended)
	}()
	stolen := &pair{near: thief}
	stolen.await(t, "all connections with the stolen certificate",
		func(s Status) bool { return s.Connections == s.WantConnections })

	p.site.Revoke("near")
	stolen.await(t, "the end of them", func(s Status) bool { return s.Connections == 0 })
	time.Sleep(time.Second) // let the attacker retry
	if s := stolen.await(t, "his status", func(Status) bool { return true }); s.Connections != 0 ||
		!strings.Contains(p.log.String(), "is revoked") {
		t.Errorf("the revoked certificate has %d connections; want none, and a log message", s.Connections)
	}
	rest := data[4<<20:]
	_, err = c.Write(rest)
	must(t, err)
	must(t, answered(c, data))
}

func TestForeignCRLIsRejected(t *testing.T) {
	p := newPair(t, nil)
	other := newPair(t, nil)
	other.site.Revoke("far")
	o := p.near
	o.CRL = other.site.Revocations()
	if err := Run(context.Background(), o, false); err == nil || !strings.Contains(err.Error(), "ca.crl") {
		t.Errorf("Run() with another authority's list = %v; want an error that names the file", err)
	}
}
