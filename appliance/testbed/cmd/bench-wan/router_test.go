package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"bumpless/appliance/identity/pki"
	"bumpless/appliance/testbed"
)

// Two hosts are unaware of the relays, which run on their routers:
//
//	host-a --LAN A-- router-a --LAN B-- router-b --bus-- host-b
//
// The hosts have both IPv4 and IPv6 addresses. The routers reach each other by IPv4.
func TestE2ERelaysOnRoutersKeepTheHostsAddresses(t *testing.T) {
	names := []string{"host-a", "router-a", "router-b", "host-b"}
	dir, err := os.MkdirTemp("", "wan")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &site{t: t}
	s.bed, err = testbed.New(testbed.Options{Hosts: names, Dir: dir})
	must(t, err)
	t.Cleanup(func() { must(t, s.bed.Close()) })
	for host, script := range map[string]string{
		"host-a": "ip addr flush dev lanb; ip addr flush dev br-bus; ip route add default via 10.77.1.2; " +
			"six lana fd77:1::1; ip route add default via fd77:1::2",
		"router-a": "ip addr flush dev br-bus; ip route add 10.77.3.0/24 via 10.77.2.3; six lana fd77:1::2; " +
			"six lanb fd77:2::2; ip route add fd77:3::/64 via fd77:2::3",
		"router-b": "ip addr flush dev lana; ip route add 10.77.1.0/24 via 10.77.2.2; six lanb fd77:2::3; " +
			"six br-bus fd77:3::3; ip route add fd77:1::/64 via fd77:2::2",
		"host-b": "ip addr flush dev lana; ip addr flush dev lanb; ip route add default via 10.77.3.3; " +
			"six br-bus fd77:3::4; ip route add default via fd77:3::3",
	} {
		const six = "six() { echo 0 >/proc/sys/net/ipv6/conf/$1/disable_ipv6; ip addr add $2/64 dev $1 nodad; }; "
		s.run(host, six+script+"; cd /proc/sys/net; echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/all/forwarding; "+
			"for f in ipv4/conf/*/rp_filter; do echo 0 >$f; done")
	}
	ca, err := pki.Init(dir+"/pki", "relays")
	must(t, err)
	must(t, ca.Relay("10.77.2.2"))
	must(t, ca.Relay("10.77.2.3"))
	const words = "exec >%s/relay.log 2>&1; exec %s relay --install --transparent --peer %s --cert %s/pki/%s.crt " +
		"--hosts %s --serve %s --status-socket /run/disk/relay.sock &"
	s.run("router-a", fmt.Sprintf(words, testbed.DiskDir, self(t), "10.77.2.3", dir, "10.77.2.2",
		"10.77.3.0/24,fd77:3::/64", "10.77.1.0/24,fd77:1::/64"))
	s.run("router-b", fmt.Sprintf(words, testbed.DiskDir, self(t), "10.77.2.2", dir, "10.77.2.3",
		"10.77.1.0/24,fd77:1::/64", "10.77.3.0/24,fd77:3::/64"))
	t.Cleanup(func() {
		for _, name := range names[1:3] {
			text, _ := os.ReadFile(dir + "/" + name + "/relay.log")
			t.Logf("%s:\n%s", name, text)
		}
	})
	must(t, awaitRelay(s.within(time.Minute), dir+"/router-a/relay.sock"))

	for target, source := range map[string]string{"10.77.3.4:49152": "10.77.1.1", "[fd77:3::4]:49152": "fd77:1::1"} {
		if from := s.clientAddress(target); from != source {
			t.Errorf("%s saw a connection from %s; want one from %s", target, from, source)
		}
		if m := s.relayedBy("router-a"); m.To != target {
			t.Errorf("router-a's relay carried %+v; want the connection to %s", m, target)
		}
	}
}

// clientAddress connects from host-a to target on host-b, and returns the source address that host-b sees.
func (s *site) clientAddress(target string) string {
	s.t.Helper()
	var l net.Listener
	must(s.t, s.bed.Host("host-b").InNetwork(func() (err error) {
		l, err = net.Listen("tcp", target)
		return err
	}))
	defer l.Close()
	go func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		fmt.Fprint(c, c.RemoteAddr())
	}()
	var c net.Conn
	must(s.t, s.bed.Host("host-a").InNetwork(func() (err error) {
		c, err = net.DialTimeout("tcp", target, 10*time.Second)
		return err
	}))
	defer c.Close()
	must(s.t, c.SetDeadline(time.Now().Add(20*time.Second)))
	from, err := io.ReadAll(c)
	must(s.t, err)
	host, _, err := net.SplitHostPort(string(from))
	must(s.t, err)
	return host
}

func (s *site) run(host, script string) {
	s.t.Helper()
	_, err := s.bed.Host(host).Exec(s.within(time.Minute), "sh", "-c", script)
	must(s.t, err)
}
