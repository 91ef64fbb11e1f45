package fake

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// unfinishedHello is 24 KiB of a TLS ClientHello that announces 64 KiB. That is below the limit for a handshake.
var unfinishedHello = func() []byte {
	record := append([]byte{22, 3, 1, 0x20, 0}, make([]byte, 8<<10)...)
	b := slices.Concat(record, record, record)
	copy(b[5:], []byte{1, 0, 0xff, 0xff})
	return b
}()

// flood opens count connections without a certificate to the hosts' Raft and API ports in one network. A third of them
// is idle, a third is slow, and a third does not speak TLS. Half of them go to host-a.
func (c *fakeCluster) flood(lan string, count int) (closeAll func()) {
	c.t.Helper()
	var conns []net.Conn
	for i := range count {
		host, port := []int{1, 2, 1, 3}[i%4], []int{logPort, apiPort}[i/4%2]
		conn, err := net.DialTimeout("tcp", fmt.Sprint(Address(host, lan), ":", port), time.Minute)
		must(c.t, err)
		conns = append(conns, conn)
		_, _ = conn.Write([][]byte{nil, unfinishedHello, []byte("hello, no TLS")}[i%3]) // it may be evicted already
	}
	return func() {
		for _, conn := range conns {
			conn.Close()
		}
	}
}

// daemonUse returns the number of open files of a host's daemon, and its resident memory in KiB.
func (c *fakeCluster) daemonUse(host string) (files, kib int) {
	c.t.Helper()
	pid := c.shell(host, `for p in /proc/[0-9]*; do
		if [ "$(tr '\0' '\n' < $p/cmdline | sed -n 2p)" = run ]; then basename $p; fi; done 2>/dev/null`)
	files, err := strconv.Atoi(c.shell(host, "ls /proc/"+pid+"/fd | wc -l"))
	must(c.t, err)
	kib, err = strconv.Atoi(c.shell(host, "awk '/RssAnon/ {print $2}' /proc/"+pid+"/status"))
	must(c.t, err)
	return files, kib
}

func TestE2EConnectionsOfStrangersCostLittle(t *testing.T) { strangersCostLittle(t, 1200) }

func TestSpeedTenThousandConnectionsOfStrangersCostLittle(t *testing.T) {
	strangersCostLittle(t, 10000)
}

// strangersCostLittle checks that count connections from each network cost no lease, few files, under 32 MiB of memory
// and few lines of the log, and lock no user out.
func strangersCostLittle(t *testing.T, count int) {
	c := newFakeCluster(t, partners, func(o *ClusterOptions) { o.BusAddresses = true })
	c.settled()
	c.awaitFrame(hostB, 2)
	c.awaitFrame(hostA, 3)

	c.plugInLaptop(Bus)
	must(t, IP("route add", Address(1, LANA), "via", Address(1, Bus)))
	for _, port := range []int{logPort, apiPort} {
		_, err := net.DialTimeout("tcp", fmt.Sprint(Address(1, LANA), ":", port), time.Minute)
		if !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a connection from the station bus to LAN A's port %d: %v; want it refused", port, err)
		}
	}
	must(t, IP("route del", Address(1, LANA)))
	c.plugInLaptop(LANA)
	c.plugInLaptop(LANB)

	c.issue("erin", api.Engineer)
	from, logged := time.Now(), len(c.logOf(hostA))
	files, kib := c.daemonUse(hostA)
	for _, lan := range []string{Bus, LANB, LANA} {
		closeAll := c.flood(lan, count)
		filesNow, kibNow := c.daemonUse(hostA)
		t.Logf("%d connections from %s: open files %d -> %d, memory %d -> %d MiB", count, lan, files, filesNow,
			kib>>10, kibNow>>10)
		if filesNow-files > 250 || kibNow-kib >= 32<<10 {
			t.Errorf("the strangers hold %d files and %d MiB; want at most 250, and under 32", filesNow-files,
				(kibNow-kib)>>10)
		}
		_, err := api.GetStatus.Call(within(t), c.as("erin", hostA), api.Nothing{})
		must(t, err)
		closeAll()
	}
	for number := range 3 { // guest 3 has no partner, so it runs only while its host has a lease
		c.undisturbed(number+1, from)
	}
	if grown := len(c.logOf(hostA)) - logged; grown > 10<<10 {
		t.Errorf("the log has grown by %d bytes; want the refusals counted", grown)
	}
}
