package cluster

import (
	"crypto/tls"
	"slices"
	"testing"

	"bumpless/appliance/config"
)

func TestSplitPorts(t *testing.T) {
	addresses, port := splitPorts([]string{"10.0.0.1:7002", "nonsense", "[fe80::1%lana]:7002"})
	if !slices.Equal(addresses, []string{"10.0.0.1", "fe80::1%lana"}) || port != 7002 {
		t.Errorf("splitPorts() = %q, %d; want both addresses and port 7002", addresses, port)
	}
}

func TestPeersFollowTheConfiguration(t *testing.T) {
	m := newTestMember(t)
	m.TLS = &tls.Config{}
	configure := func(hosts ...config.Host) {
		m.Config.Set(&config.Snapshot{Site: config.Site{Hosts: append(hosts, config.Host{Name: m.Self})}})
	}
	b, c := config.Host{
		Name:    "host-b",
		LanA:    "127.0.0.2",
		APIPort: 7002,
	}, config.Host{Name: "host-c", LanA: "127.0.0.3", APIPort: 7002}
	configure(b)
	before := m.Peer("host-b")
	configure(b, c)
	if got := m.Others(); !slices.Equal(got, []string{"host-b", "host-c"}) || len(m.Peer("host-c").Paths()) != 1 {
		t.Errorf("Others() = %q, paths to host-c = %v; want both hosts, and one path", got, m.Peer("host-c").Paths())
	}
	if m.Peer("host-b") != before {
		t.Error("Peer() of an unchanged host returns a new client; want the cached client, which has the path states")
	}
	configure(c)
	if got := m.Others(); !slices.Equal(got, []string{"host-c"}) {
		t.Errorf("after host-b was removed, Others() = %q; want host-c", got)
	}
}
