//go:build knownbugs

package fake

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
)

// holdIdleConnections keeps idle connections open to every address until ctx ends. The argument each is their number
// per address.
func holdIdleConnections(ctx context.Context, from string, addresses []string, each int) (made int64) {
	var count atomic.Int64
	var all sync.WaitGroup
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	for _, address := range addresses {
		for range each {
			all.Go(func() {
				for ctx.Err() == nil {
					began := time.Now()
					if conn, err := d.DialContext(ctx, "tcp", address); err == nil {
						count.Add(1)
						stop := context.AfterFunc(ctx, func() { conn.Close() })
						_, _ = io.Copy(io.Discard, conn)
						stop()
						conn.Close()
					}
					if time.Since(began) < time.Second {
						time.Sleep(20 * time.Millisecond)
					}
				}
			})
		}
	}
	all.Wait()
	return count.Load()
}

// A device without a certificate opens 40 idle connections to each host's Raft port, in one network only. The other
// networks are healthy, so all guests must keep running. They already do if the device opens only 24 connections.
func TestE2ESilentConnectionsOfAStrangerStopNoGuest(t *testing.T) {
	for _, tt := range []struct {
		name, lan, at string // the attacker is in network lan and dials the hosts' addresses in network at
		busAddresses  bool
		each          int
	}{
		{"AFewInLANB", LANB, LANB, false, 24},
		{"InLANB", LANB, LANB, false, 40},
		{"OnTheStationBus", Bus, Bus, true, 40},
		// In this case the station bus bridge has an IP address that the configuration does not list.
		{"OnTheStationBusWithoutBusAddress", Bus, LANA, false, 40},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newFakeCluster(t, partners, func(o *ClusterOptions) { o.BusAddresses = tt.busAddresses })
			c.settled()
			c.awaitFrame(hostB, 2)
			c.awaitFrame(hostA, 3)
			c.plugInLaptop(tt.lan)
			var addresses []string
			for n := range c.Options().Hosts {
				addresses = append(addresses, fmt.Sprintf("%s:%d", Address(n+1, tt.at), logPort))
				if tt.at != tt.lan {
					must(t, IP("route add", Address(n+1, tt.at), "via", Address(n+1, tt.lan)))
				}
			}
			from := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			defer cancel()
			made := holdIdleConnections(ctx, Address(200, tt.lan), addresses, tt.each)
			t.Logf("%d connections in 15 s", made)
			for number := range 3 { // guest 3 has no partner, so it runs only while its host has a lease
				c.undisturbed(number+1, from)
			}
		})
	}
}

func daemonPID(c *fakeCluster, host string) string {
	return c.shell(host,
		`for p in /proc/[0-9]*; do if [ "$(tr '\0' '\n' < $p/cmdline | sed -n 2p)" = run ]; then basename $p; fi; done 2>/dev/null`)
}

// SECURITY.md promises a limit on the number of unfinished TLS handshakes. The test checks that limit at the control
// API.
func TestE2EUnfinishedHandshakesAtTheControlAPIAreBounded(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.plugInLaptop(LANA)
	pid := daemonPID(c, hostA)
	look := func() (files, kib int) {
		files, _ = strconv.Atoi(c.shell(hostA, "ls /proc/"+pid+"/fd | wc -l"))
		kib, _ = strconv.Atoi(c.shell(hostA, "awk '/VmRSS/ {print $2}' /proc/"+pid+"/status"))
		return files, kib
	}
	files, kib := look()
	// Send three complete TLS records of a 64 KiB ClientHello, but never its end.
	record := append([]byte{22, 3, 1, 0x40, 0}, make([]byte, 1<<14)...)
	first := append([]byte(nil), record...)
	copy(first[5:], []byte{1, 0, 0xff, 0xff})
	const strangers = 3000
	for range strangers {
		conn, err := net.DialTimeout("tcp", net.JoinHostPort(Address(1, LANA), strconv.Itoa(apiPort)), 5*time.Second)
		must(t, err)
		defer conn.Close()
		_, _ = conn.Write(append(append(first[:len(first):len(first)], record...), record...))
	}
	time.Sleep(time.Second)
	filesNow, kibNow := look()
	t.Logf("open files %d -> %d, resident memory %d -> %d MiB", files, filesNow, kib>>10, kibNow>>10)
	if filesNow-files > 1000 {
		t.Errorf("%d unfinished handshakes hold %d of the daemon's files and %d MiB of its memory; want a limit",
			strangers, filesNow-files, (kibNow-kib)>>10)
	}
}

// An attacker must not be able to flood the log. An appliance keeps only 32 MiB of it, and it is the only record of
// logins and of use of the rescue shell.
func TestE2EAStrangerDoesNotFillTheLog(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.plugInLaptop(LANA)
	path := c.Options().Dir + "/" + hostA + "/daemon.log"
	before, err := os.Stat(path)
	must(t, err)
	const tries = 2000
	from := time.Now()
	for range tries {
		conn, err := net.Dial("tcp", net.JoinHostPort(Address(1, LANA), strconv.Itoa(apiPort)))
		must(t, err)
		_, _ = conn.Write([]byte("hello, no TLS"))
		_, _ = io.Copy(io.Discard, conn)
		conn.Close()
	}
	took := time.Since(from)
	time.Sleep(time.Second)
	after, err := os.Stat(path)
	must(t, err)
	grown := after.Size() - before.Size()
	t.Logf("%d connections in %v: %d lines, %d bytes; 32 MiB take %v", tries, took, strings.Count(c.logOf(hostA),
		"TLS handshake error"), grown, (took * time.Duration(32<<20) / time.Duration(max(grown, 1))).Round(time.Second))
	if grown > 50<<10 {
		t.Errorf("the log has grown by %d bytes; want repeated lines summarized, as the migration relay does", grown)
	}
}
