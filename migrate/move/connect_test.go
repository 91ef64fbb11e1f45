package move

import (
	"context"
	"net"
	"testing"
	"time"

	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/link/linktest"
	"bumpless/migrate/link/pairtest"
	"bumpless/migrate/policy/policytest"
)

// The connections for a guest's disks must be opened concurrently. The test uses eight local disks and a link with a
// one-way delay of 150 ms, on which sequential handshakes would be noticeably slow.
func TestDiskHandshakesAreConcurrent(t *testing.T) {
	const delay, disks = 150 * time.Millisecond, gatewayapi.MaxLocalDisks
	site := linktest.NewSite(t)
	here, err := pairtest.Files(site, "src").Load()
	must(t, err)
	there, err := pairtest.Files(site, "dst").Load()
	must(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	d := &destination{cfg: gatewayapi.DestinationConfig{Move: "m", Guest: "g", Peer: "src"}}
	peers := make(chan peer, disks)
	go func() {
		for raw, err := l.Accept(); err == nil; raw, err = l.Accept() {
			go func() { peers <- d.handshake(context.Background(), raw.(*net.TCPConn), there) }()
		}
	}()
	v := pairtest.NewValve(t)
	v.Delay.Store(int64(delay))
	s := newSource(gatewayapi.SourceConfig{Move: "m", Guest: "g", Peer: "dst", Connections: 2,
		LocalDisks: make([]string, disks), Addresses: []string{v.To(l.Addr().String())}},
		nil, Daemon{}, policytest.Rule{})
	begun := time.Now()
	must(t, s.connectDisks(within(t, 20*time.Second), here, s.cfg.Addresses))
	seen := map[int]bool{}
	for range disks {
		c := <-peers
		must(t, c.err)
		seen[c.hello.Disk] = true
		defer c.conn.Cut()
	}
	if took := time.Since(begun); took > disks*delay {
		t.Errorf("connecting took %v; want the time of one handshake with a one-way delay of %v", took, delay)
	}
	if len(seen) != disks || len(s.disks.Conns()) != disks {
		t.Errorf("disks %v were introduced, %d tunnels; want all %d", seen, len(s.disks.Conns()), disks)
	}
	s.disks.Cut()
}
