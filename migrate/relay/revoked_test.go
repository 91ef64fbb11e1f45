package relay

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Somebody has a certificate with the near relay's name, as one that was replaced. When it is
// revoked, he loses his connections and gets no new ones. What the near relay carries goes on.
func TestARevokedCertificateIsRefusedAndNobodyElsesMigrationEnds(t *testing.T) {
	p := newPair(t, nil)
	p.serve(t, digest)
	c, data := p.dial(t), noise(1, 8<<20)
	_, err := c.Write(data[:4<<20])
	must(t, err)

	thief := p.near
	p.site.Host("near") // the near relay has read its own
	thief.Listen, thief.Intercept, thief.Status = fmt.Sprint("127.0.0.1:", freePort(t)), freePort(t), filepath.Join(t.TempDir(), "status")
	thief.Forward = []string{fmt.Sprint("127.0.0.1:", freePort(t), "=", p.target)}
	thief.CRL = "" // he would not read it
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, thief, false) }()
	defer func() {
		stop()
		must(t, <-ended)
	}()
	stolen := &pair{near: thief}
	stolen.await(t, "all connections with the stolen certificate", func(s Status) bool { return s.Connections == s.WantConnections })

	p.site.Revoke("near")
	stolen.await(t, "the end of them", func(s Status) bool { return s.Connections == 0 })
	time.Sleep(time.Second) // he tries again
	if s := stolen.await(t, "his status", func(Status) bool { return true }); s.Connections != 0 || !strings.Contains(p.log.String(), "is revoked") {
		t.Errorf("the revoked certificate has %d connections; want none, and a word in the log", s.Connections)
	}
	rest := data[4<<20:]
	_, err = c.Write(rest)
	must(t, err)
	must(t, answered(c, data))
}

func TestAListThatNobodyHereHasSignedIsNoList(t *testing.T) {
	p := newPair(t, nil)
	other := newPair(t, nil)
	other.site.Revoke("far")
	o := p.near
	o.CRL = other.site.Revocations()
	if err := Run(context.Background(), o, false); err == nil || !strings.Contains(err.Error(), "ca.crl") {
		t.Errorf("Run() with another authority's list = %v; want an error that names the file", err)
	}
}
