package lan_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/host/lan"
)

func ip(t *testing.T, args string) {
	t.Helper()
	if out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput(); err != nil {
		t.Fatalf("ip %s: %v: %s", args, err, out)
	}
}

// listen starts a Listener that writes one byte to each connection.
func listen(t *testing.T, addresses ...string) *lan.Listener {
	t.Helper()
	l, err := lan.Listen(addresses, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Write([]byte{1})
			c.Close()
		}
	}()
	return l
}

// answers reports whether the address accepts a connection and sends a byte within the limit.
func answers(address string, limit time.Duration) bool {
	for end := time.Now().Add(limit); ; time.Sleep(20 * time.Millisecond) {
		if c, err := net.DialTimeout("tcp", address, 200*time.Millisecond); err == nil {
			_ = c.SetReadDeadline(time.Now().Add(time.Second))
			n, _ := c.Read(make([]byte, 1))
			c.Close()
			if n == 1 {
				return true
			}
		}
		if time.Now().After(end) {
			return false
		}
	}
}

func TestEachAddressIsServedWhileTheMachineHasIt(t *testing.T) {
	const a, b = "10.9.1.1:7002", "10.9.2.1:7002"
	ip(t, "addr add 10.9.1.1/32 dev lo")
	listen(t, a, b)
	if !answers(a, time.Second) {
		t.Fatalf("%s does not answer while the other address is missing", a)
	}
	for range 2 { // add and remove the address twice
		ip(t, "addr add 10.9.2.1/32 dev lo")
		if !answers(b, time.Second) {
			t.Fatalf("%s does not answer after the machine got the address", b)
		}
		ip(t, "addr del 10.9.2.1/32 dev lo")
		if answers(b, 0) {
			t.Fatalf("%s answers without its address", b)
		}
	}
	if !answers(a, time.Second) {
		t.Fatalf("%s does not answer any more", a)
	}
}

func TestTentativeAddressIsServed(t *testing.T) {
	ip(t, "link add dad0 type veth peer name dad1")
	t.Cleanup(func() { ip(t, "link del dad0") })
	ip(t, "link set dad1 up")
	ip(t, "link set dad0 up")
	ip(t, "addr add fd77::1/64 dev dad0") // tentative for a second or two
	if _, err := net.Listen("tcp", "[fd77::1]:7002"); err == nil {
		t.Fatal("the address is not tentative, so the test cannot cover duplicate address detection")
	}
	listen(t, "[fd77::1]:7002")
	if !answers("[fd77::1]:7002", 10*time.Second) {
		t.Error("the address does not answer after the check for duplicates")
	}
}

func TestRecreatedInterfaceIsServed(t *testing.T) {
	listen(t, "[fe80::77%ll0]:7002")
	for range 2 {
		ip(t, "link add ll0 type veth peer name ll1")
		ip(t, "link set ll1 up")
		ip(t, "link set ll0 up")
		ip(t, "addr add fe80::77/64 dev ll0 nodad")
		ifc, err := net.InterfaceByName("ll0")
		if err != nil {
			t.Fatal(err)
		}
		if !answers(fmt.Sprintf("[fe80::77%%%d]:7002", ifc.Index), 10*time.Second) {
			t.Fatal("the address does not answer")
		}
		ip(t, "link del ll0")
	}
}

func TestBusyPortIsRetried(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := other.Addr().String()
	listen(t, address)
	other.Close()
	if !answers(address, 5*time.Second) {
		t.Errorf("%s does not answer after the other listener released it", address)
	}
}

func TestCloseEndsAcceptAndFreesThePort(t *testing.T) {
	l, err := lan.Listen([]string{"127.0.0.1:0", "10.9.3.1:7002"}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() {
		_, err := l.Accept()
		ended <- err
	}()
	l.Close()
	l.Close() // Close must be idempotent
	if err := <-ended; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept() = %v; want net.ErrClosed", err)
	}
	again, err := net.Listen("tcp", l.Addr().String())
	if err != nil {
		t.Fatalf("the port is not free after Close: %v", err)
	}
	again.Close()
}

func TestListenRejectsBadAddresses(t *testing.T) {
	for _, addresses := range [][]string{nil, {"host-a:7002"}, {"10.9.1.1"}} {
		if l, err := lan.Listen(addresses, slog.New(slog.DiscardHandler)); err == nil {
			l.Close()
			t.Errorf("Listen(%q) = nil; want an error", addresses)
		}
	}
}
