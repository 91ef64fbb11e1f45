package ether

import (
	"bytes"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

const (
	gooseType = 0x88b8
	svType    = 0x88ba
)

func open(t *testing.T, name string, etherTypes ...uint16) *Conn {
	t.Helper()
	c, err := Open(name, etherTypes...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

func send(t *testing.T, c *Conn, f Frame) {
	t.Helper()
	if err := c.Send(f); err != nil {
		t.Fatal(err)
	}
}

func receive(t *testing.T, c *Conn) Frame {
	t.Helper()
	f, err := c.Receive(time.Now().Add(10 * time.Second))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// expectNoFrame fails the test if a frame arrives within 200 ms.
func expectNoFrame(t *testing.T, c *Conn) {
	t.Helper()
	if f, err := c.Receive(time.Now().Add(200 * time.Millisecond)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("Receive() = %+v, %v; want nothing", f, err)
	}
}

func frame(etherType uint16, payload string) Frame {
	return Frame{Dst: gooseDst, EtherType: etherType, Payload: []byte(payload)}
}

func TestVLANTagIsReceived(t *testing.T) {
	left, right := wire(t)
	from, to := open(t, left), open(t, right, gooseType)
	for _, vlan := range []VLAN{
		{},
		{Present: true, Priority: 4},
		{Present: true, Priority: 4, ID: 5},
		{Present: true, Priority: 7, ID: 4095, DEI: true},
		{Present: true, ID: 1},
	} {
		f := frame(gooseType, strings.Repeat("x", 60))
		f.VLAN = vlan
		before := time.Now()
		send(t, from, f)
		got := receive(t, to)
		if got.VLAN != vlan || got.Dst != gooseDst || got.Src != from.Address() || got.EtherType != gooseType ||
			!bytes.Equal(got.Payload, f.Payload) {
			t.Errorf("received %+v; want %+v from %v", got, f, from.Address())
		}
		if got.Received.Before(before.Add(-time.Second)) || got.Received.After(time.Now().Add(time.Second)) {
			t.Errorf("time stamp %v; want about %v", got.Received, before)
		}
	}
}

func TestSendKeepsSourceAddress(t *testing.T) {
	left, right := wire(t)
	from, to := open(t, left), open(t, right, gooseType)
	f := frame(gooseType, "x")
	f.Src = stationA
	send(t, from, f)
	if got := receive(t, to); got.Src != stationA {
		t.Errorf("source = %v; want %v", got.Src, stationA)
	}
}

func TestFilterDropsOtherTypes(t *testing.T) {
	left, right := wire(t)
	from, goose, both, none := open(t, left), open(t, right, gooseType), open(t, right, gooseType, svType), open(t,
		right)
	tagged := frame(svType, "tagged SV")
	tagged.VLAN = VLAN{Present: true, Priority: 4}
	for _, f := range []Frame{frame(0x0800, "IPv4"), frame(svType, "SV"), tagged, frame(0x88b9, "GSE"),
		frame(gooseType, "GOOSE")} {
		send(t, from, f)
	}
	for c, want := range map[*Conn][]string{goose: {"GOOSE"}, both: {"SV", "tagged SV", "GOOSE"}, none: nil} {
		for _, payload := range want {
			if got := receive(t, c); string(got.Payload) != payload {
				t.Errorf("received %q; want %q", got.Payload, payload)
			}
		}
		expectNoFrame(t, c)
	}
}

func TestOwnFramesAreNotReceived(t *testing.T) {
	left, right := wire(t)
	sender, neighbour, peer := open(t, left, gooseType), open(t, left, gooseType), open(t, right, gooseType)
	send(t, sender, frame(gooseType, "mine"))
	if got := receive(t, peer); string(got.Payload) != "mine" {
		t.Errorf("the peer received %q", got.Payload)
	}
	expectNoFrame(t, sender)
	expectNoFrame(t, neighbour) // another socket on the interface that sent it
	send(t, peer, frame(gooseType, "yours"))
	if got := receive(t, sender); string(got.Payload) != "yours" {
		t.Errorf("received %q; want the peer's frame", got.Payload)
	}
}

func TestOpenPortOneDirection(t *testing.T) {
	left, right := wire(t)
	for _, c := range []struct {
		port string
		to   Direction
	}{{left, Out}, {right, In}} {
		capture, err := OpenPort(c.port, []Addr{stationA}, c.to)
		if err != nil {
			t.Fatal(err)
		}
		defer capture.Close()
		from := func(conn *Conn, src Addr, payload string) {
			f := frame(gooseType, payload)
			f.Src, f.VLAN = src, VLAN{Present: true, Priority: 4, ID: 5}
			send(t, conn, f)
		}
		from(open(t, right), stationA, "from right to left")
		from(open(t, left), Addr{0x52, 0x54, 0, 0, 0, 2}, "of another station")
		from(open(t, left), stationA, "from left to right")
		f := receive(t, capture)
		if f.Src != stationA || string(f.Payload) != "from left to right" || f.VLAN.ID != 5 || f.Received.IsZero() {
			t.Errorf("at %s Receive() = %+v; want what %v sends from left to right", c.port, f, stationA)
		}
		expectNoFrame(t, capture)
	}
}

func TestOpenStationsKeepsSequence(t *testing.T) {
	left, right := wire(t)
	other := Addr{0x52, 0x54, 0, 0, 0, 2}
	capture, err := OpenStations(left, []Addr{other, stationA})
	if err != nil {
		t.Fatal(err)
	}
	defer capture.Close()
	from := func(port string, src Addr, payload string) {
		f := frame(gooseType, payload)
		f.Src = src
		send(t, open(t, port), f)
	}
	from(left, stationA, "leaves")
	from(left, Addr{0x52, 0x54, 0, 0, 0, 3}, "of a stranger")
	from(right, other, "comes")
	for _, want := range []string{"leaves", "comes"} {
		if f := receive(t, capture); string(f.Payload) != want || f.Leaving != (want == "leaves") {
			t.Errorf("Receive() = %q, leaving %v; want %q", f.Payload, f.Leaving, want)
		}
	}
	expectNoFrame(t, capture)
}

func TestOpenStationsWithMoreAddressesThanAFilterHolds(t *testing.T) {
	left, _ := wire(t)
	capture, err := OpenStations(left, append(make([]Addr, 3000), stationA))
	if err != nil {
		t.Fatal(err)
	}
	defer capture.Close()
	f := frame(gooseType, "1")
	f.Src = stationA
	send(t, open(t, left), f)
	for deadline := time.Now().Add(10 * time.Second); ; {
		got, err := capture.Receive(deadline)
		if err != nil {
			t.Fatal(err)
		}
		if got.Src == stationA {
			return
		}
	}
}

func TestQueueKeepsFramesAndTheirTimes(t *testing.T) {
	left, _ := wire(t)
	q, err := QueueStations(left, []Addr{stationA})
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	out := open(t, left)
	for _, payload := range []string{"1", "2", "3"} {
		f := frame(gooseType, payload)
		f.Src = stationA
		send(t, out, f) // the kernel queues a leaving frame before Send returns
	}
	for _, want := range []string{"12", "3", ""} {
		got := ""
		empty, err := q.Drain(2, func(f Frame) {
			if got += string(f.Payload); !f.Leaving || f.Received.IsZero() {
				t.Errorf("Drain() passed %+v; want a leaving frame with a timestamp", f)
			}
		})
		if got != want || empty != (len(want) < 2) || err != nil {
			t.Errorf("Drain(2) = %v, %v with the frames %q; want %q", empty, err, got, want)
		}
	}
	q.Close()
	if _, err := q.Drain(1, func(Frame) {}); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Drain() after Close = %v; want %v", err, net.ErrClosed)
	}
}

func TestOpenStreamsBothDirections(t *testing.T) {
	left, right := wire(t)
	other := Addr{0x01, 0x0c, 0xcd, 0x01, 0x00, 0x02}
	for what, to := range map[string][]Addr{"by address": {other, gooseDst}, "by EtherType": nil} {
		capture, err := OpenStreams(left, to, gooseType)
		if err != nil {
			t.Fatal(err)
		}
		defer capture.Close()
		for _, from := range []string{right, left} {
			f := frame(gooseType, "from "+from)
			f.VLAN = VLAN{Present: true, Priority: 4, ID: 5}
			stranger := Frame{Dst: Addr{0x01, 0x0c, 0xcd, 0x04, 0, 1}, EtherType: svType, Payload: []byte("x")}
			send(t, open(t, from), stranger)
			send(t, open(t, from), f)
			if got := receive(t, capture); string(got.Payload) != "from "+from || got.EtherType != gooseType ||
				got.VLAN.ID != 5 || got.Received.IsZero() {
				t.Errorf("%s, Receive() = %+v; want the frame from %s", what, got, from)
			}
		}
		expectNoFrame(t, capture)
	}
}

func TestBurstIsBuffered(t *testing.T) {
	left, right := wire(t)
	from, to := open(t, left), open(t, right, gooseType)
	for i := range 100 {
		send(t, from, frame(gooseType, strings.Repeat("x", i+1)))
	}
	for i := range 100 {
		if got := receive(t, to); len(got.Payload) != i+1 {
			t.Fatalf("frame %d has %d bytes; want %d", i, len(got.Payload), i+1)
		}
	}
}

func TestReceiveDeadline(t *testing.T) {
	left, right := wire(t)
	from, to := open(t, left), open(t, right, gooseType)
	for _, wait := range []time.Duration{-time.Second, 0, 5 * time.Millisecond, 150 * time.Millisecond} {
		begin := time.Now()
		_, err := to.Receive(begin.Add(wait))
		if took := time.Since(begin); !errors.Is(err, os.ErrDeadlineExceeded) || took < wait ||
			took > wait+5*time.Second {
			t.Errorf("Receive(in %v) = %v after %v", wait, err, took)
		}
	}
	send(t, from, frame(gooseType, "x"))
	if _, err := to.Receive(time.Time{}); err != nil {
		t.Errorf("Receive() without a deadline = %v; want the frame", err)
	}
}

func TestDeadlineIsPrecise(t *testing.T) {
	_, right := wire(t)
	to := open(t, right, gooseType)
	best := time.Hour
	for range 20 { // take the best of 20, because the machine may be busy
		begin := time.Now()
		if _, err := to.Receive(begin.Add(2 * time.Millisecond)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal(err)
		}
		best = min(best, time.Since(begin))
	}
	if best > 20*time.Millisecond {
		t.Errorf("the quickest of 20 waits of 2 ms took %v", best)
	}
}

func TestCloseUnblocksReceive(t *testing.T) {
	_, right := wire(t)
	before := descriptors(t)
	c := open(t, right, gooseType)
	ended := make(chan error)
	go func() {
		_, err := c.Receive(time.Time{})
		ended <- err
	}()
	time.Sleep(50 * time.Millisecond) // Receive is probably blocked by now; it must return either way
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if !errors.Is(err, net.ErrClosed) {
			t.Errorf("the waiting Receive() = %v; want net.ErrClosed", err)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("Receive() waits on a closed socket")
	}
	if n := descriptors(t); n != before {
		t.Errorf("%d descriptors; %d before Open", n, before)
	}
}

func descriptors(t *testing.T) int {
	t.Helper()
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	return len(list)
}

func TestUseAfterClose(t *testing.T) {
	left, _ := wire(t)
	c := open(t, left, gooseType)
	for range 2 {
		if err := c.Close(); err != nil {
			t.Errorf("Close() = %v", err)
		}
	}
	if err := c.Send(frame(gooseType, "x")); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Send() = %v; want net.ErrClosed", err)
	}
	for _, deadline := range []time.Time{{}, time.Now().Add(time.Minute)} {
		if _, err := c.Receive(deadline); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Receive() = %v; want net.ErrClosed", err)
		}
	}
}

func TestInterfaceDownAndUp(t *testing.T) {
	left, right := wire(t)
	from, to := open(t, left), open(t, right, gooseType)
	if err := ip("link", "set", right, "down"); err != nil {
		t.Fatal(err)
	}
	expectNoFrame(t, to)
	if err := ip("link", "set", left, "down"); err != nil {
		t.Fatal(err)
	}
	if err := from.Send(frame(gooseType, "x")); err == nil || !strings.Contains(err.Error(), left) {
		t.Errorf("Send() on a dead interface = %v; want an error that names it", err)
	}
	bringUp(t, left, right)
	send(t, from, frame(gooseType, "back"))
	if got := receive(t, to); string(got.Payload) != "back" {
		t.Errorf("received %q; want %q", got.Payload, "back")
	}
}

func TestOpenAndSendErrors(t *testing.T) {
	if _, err := Open("nowhere0"); err == nil || !strings.Contains(err.Error(), "nowhere0") {
		t.Errorf("Open() = %v; want an error that names the interface", err)
	}
	if _, err := Open("lo", make([]uint16, maxEtherTypes+1)...); err == nil ||
		!strings.Contains(err.Error(), "at most 64") {
		t.Errorf("Open() = %v; want the bound of EtherTypes", err)
	}
	left, right := wire(t)
	many := make([]uint16, maxEtherTypes) // the last type is checked by the filter's longest path
	many[maxEtherTypes-1] = gooseType
	from, to := open(t, left), open(t, right, many...)
	if err := from.Send(Frame{Payload: make([]byte, maxPayload+1)}); err == nil ||
		!strings.Contains(err.Error(), "payload") {
		t.Errorf("Send() = %v; want a refusal", err)
	}
	send(t, from, frame(gooseType, "x"))
	if got := receive(t, to); string(got.Payload) != "x" {
		t.Errorf("received %q", got.Payload)
	}
}
