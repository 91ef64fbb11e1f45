package fake

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	. "bumpless/appliance/testbed"
)

// slowReader delays what it reads while slow is set.
type slowReader struct {
	io.Reader
	slow *atomic.Bool
}

func (r slowReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if r.slow.Load() {
		time.Sleep(3 * time.Second)
	}
	return n, err
}

// A laptop that reaches a host in the management network and in LAN A sends a request over both if the response is
// late. Here a proxy delays the response from the management address.
func TestE2ERequestOverTwoNetworksIsExecutedOnce(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.plugInLaptop(LANA)
	c.issue("erin", "ENGINEER")

	var slow atomic.Bool
	proxy, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", apiPort))
	must(t, err)
	defer proxy.Close()
	go func() {
		for {
			laptop, err := proxy.Accept()
			if err != nil {
				return
			}
			host, err := net.Dial("tcp", fmt.Sprint(c.Bed.Host(hostA).Management(), ":", apiPort))
			if err != nil {
				laptop.Close()
				continue
			}
			go func() { _, _ = io.Copy(host, laptop); host.Close() }()
			go func() { _, _ = io.Copy(laptop, slowReader{host, &slow}); laptop.Close() }()
		}
	}()
	addresses := []string{"127.0.0.1", Address(c.Bed.Host(hostA).Number, LANA)}
	laptop := rpc.NewClient(hostA, addresses, apiPort, c.tlsOf("erin")).WithHedge(time.Second)
	_, err = api.GetStatus.Call(within(t), laptop, api.Nothing{})
	must(t, err)

	slow.Store(true)
	_, err = api.RestartGuest.Call(within(t), laptop, api.PowerRequest{Guest: guest1})
	if err != nil {
		t.Errorf("restart = %v; want success", err)
	}
	time.Sleep(time.Second) // the daemon logs a request after its response
	var handled []string
	for line := range strings.Lines(c.logOf(hostA)) {
		if strings.Contains(line, "endpoint="+api.RestartGuest.Name+" ") {
			handled = append(handled, line)
		}
	}
	if len(handled) != 1 {
		t.Errorf("one restart was handled %d times; want once:\n%s", len(handled), strings.Join(handled, ""))
	}
}
