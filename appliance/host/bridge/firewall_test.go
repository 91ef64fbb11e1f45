package bridge

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"

	"bumpless/iec61850/ether"
)

// Inspect's findings about a firewall must match what happens to real frames.
func TestFirewallCheckMatchesFrames(t *testing.T) {
	name := func(n string) []byte { return append([]byte(n), make([]byte, 16-len(n))...) }
	on := func(key expr.MetaKey, ifc []byte) []expr.Any {
		return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: ifc},
			&expr.Counter{}}
	}
	then := func(kind expr.VerdictKind, chain string, conditions ...expr.Any) []expr.Any {
		return append(conditions, &expr.Verdict{Kind: kind, Chain: chain})
	}
	physdev := make(xt.Unknown, 72)
	physdev[65] = 4
	for _, c := range []struct {
		what         string
		family       nftables.TableFamily
		policy       nftables.ChainPolicy
		rules, below [][]expr.Any // rules of the base chain and of the chain named "below"
		ip, goose    bool         // whether IP and GOOSE frames should pass
	}{
		{"nothing forbidden", nftables.TableFamilyIPv4, nftables.ChainPolicyAccept, nil, nil, true, true},
		{"Docker's policy", nftables.TableFamilyIPv4, nftables.ChainPolicyDrop, nil, nil, false, true},
		{"Docker's rules", nftables.TableFamilyIPv4, nftables.ChainPolicyDrop,
			[][]expr.Any{then(expr.VerdictJump, "below")},
			[][]expr.Any{then(expr.VerdictAccept, "", on(expr.MetaKeyIIFNAME, name("docker0"))...),
				then(expr.VerdictReturn, "")}, false, true},
		{"the bridge is let through", nftables.TableFamilyIPv4, nftables.ChainPolicyDrop,
			[][]expr.Any{then(expr.VerdictJump, "below")},
			[][]expr.Any{then(expr.VerdictAccept, "", on(expr.MetaKeyIIFNAME, name("br0"))...)}, true, true},
		{"all of br* are let through", nftables.TableFamilyIPv4, nftables.ChainPolicyDrop,
			[][]expr.Any{then(expr.VerdictAccept, "", on(expr.MetaKeyOIFNAME, []byte("br"))...)}, nil, true, true},
		{"bridged frames are let through", nftables.TableFamilyIPv4, nftables.ChainPolicyDrop,
			[][]expr.Any{then(expr.VerdictAccept, "", &expr.Match{Name: "physdev", Info: &physdev})}, nil, true, true},
		{"firewalld's last rule", nftables.TableFamilyINet, nftables.ChainPolicyAccept,
			[][]expr.Any{{&expr.Reject{Type: 2, Code: 3}}}, nil, false, true},
		{"a bridge firewall", nftables.TableFamilyBridge, nftables.ChainPolicyDrop, nil, nil, false, false},
	} {
		t.Run(c.what, func(t *testing.T) {
			newBridge(t)
			ip(t, "link add g0 type veth peer name guest0\nlink set g0 master br0 up\nlink set guest0 up")
			forwards(t, "g0")
			t.Cleanup(func() { ip(t, "link del g0") })
			addFirewall(t, c.family, c.policy, c.rules, c.below)
			ip, goose := passes(t)
			if ip != c.ip || goose != c.goose {
				t.Fatalf("the test is wrong: IP passes %v, GOOSE %v", ip, goose)
			}
			f := inspect(t, "br0").Firewall
			if f.NotChecked != "" || (f.DropsAll != "") != !goose || (f.DropsAll != "" || f.DropsIP != "") != !ip {
				t.Errorf("Firewall = %+v; IP passes %v, GOOSE %v", f, ip, goose)
			}
		})
	}
}

func addFirewall(t *testing.T, family nftables.TableFamily, policy nftables.ChainPolicy, rules, below [][]expr.Any) {
	conn, err := nftables.New()
	if err != nil {
		t.Fatal(err)
	}
	table := conn.AddTable(&nftables.Table{Name: "test", Family: family})
	second := conn.AddChain(&nftables.Chain{Name: "below", Table: table})
	base := conn.AddChain(&nftables.Chain{Name: "FORWARD", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum:  nftables.ChainHookForward,
		Priority: nftables.ChainPriorityFilter, Policy: &policy})
	for _, r := range below {
		conn.AddRule(&nftables.Rule{Table: table, Chain: second, Exprs: r})
	}
	for _, r := range rules {
		conn.AddRule(&nftables.Rule{Table: table, Chain: base, Exprs: r})
	}
	if err := conn.Flush(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.DelTable(table)
		if err := conn.Flush(); err != nil {
			t.Error(err)
		}
	})
}

// passes sends an IP and a GOOSE frame from guest0, and reports which of them arrive at bus0.
func passes(t *testing.T) (ip, goose bool) {
	t.Helper()
	from, err := ether.Open("guest0")
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	to, err := ether.Open("bus0", 0x0800, 0x88b8)
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	for _, f := range []ether.Frame{
		{Dst: ether.Addr{0x52, 0x54, 0, 0, 1, 1}, EtherType: 0x0800, Payload: udpPacket()},
		{Dst: ether.Addr{1, 0x0c, 0xcd, 1, 0, 1}, EtherType: 0x88b8, Payload: make([]byte, 46)},
	} {
		if err := from.Send(f); err != nil {
			t.Fatal(err)
		}
	}
	for {
		f, err := to.Receive(time.Now().Add(200 * time.Millisecond))
		if err != nil {
			return ip, goose
		}
		udp := f.EtherType == 0x0800 && f.Payload[9] == 17 // match only UDP, not an ICMP reply
		ip, goose = ip || udp, goose || f.EtherType == 0x88b8
	}
}

// udpPacket returns an empty UDP packet from 10.0.0.1 to 10.0.0.2.
func udpPacket() []byte {
	p := make([]byte, 46)
	p[0], p[3], p[8], p[9] = 0x45, 28, 64, 17 // version and header length, total length, TTL, UDP
	copy(p[12:], []byte{10, 0, 0, 1, 10, 0, 0, 2})
	p[25] = 8
	sum := uint32(0)
	for i := 0; i < 20; i += 2 {
		sum += uint32(binary.BigEndian.Uint16(p[i:]))
	}
	binary.BigEndian.PutUint16(p[10:], ^uint16(sum>>16+sum))
	return p
}
