package relay

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"bumpless/migrate/stream"
)

// managedPort returns a free port in libvirt's migration port range.
func managedPort(t *testing.T) int {
	t.Helper()
	for port := managedPorts[0].first; port <= managedPorts[0].last; port++ {
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			l.Close()
			return int(port)
		}
	}
	t.Fatal("none of libvirt's ports is free")
	return 0
}

// destination returns a fake destination QEMU. It permits the guest's stop (SWITCHOVER_ACK) right after the stream's
// first command, and reports that it has loaded the guest (SHUT) when the channel shut is closed.
func destination(shut <-chan struct{}) func(*net.TCPConn) {
	return func(c *net.TCPConn) {
		if _, err := io.ReadFull(c, make([]byte, 29)); err != nil {
			return
		}
		_ = stream.WriteReturn(c, stream.ReturnMessage{Type: stream.ReturnSwitchoverAck})
		go func() {
			<-shut
			_ = stream.WriteReturn(c, stream.ReturnMessage{Type: stream.ReturnShut, Data: make([]byte, 4)})
		}()
		_, _ = io.Copy(io.Discard, c)
	}
}

// answers reads the destination's replies, as the source's QEMU does. It delivers the type of each message, and finally
// the error that ends the connection.
func answers(c *net.TCPConn) (types <-chan uint16, end <-chan error) {
	got, ended := make(chan uint16, 10), make(chan error, 1)
	go func() {
		for {
			m, err := stream.ReadReturn(c)
			if err != nil {
				ended <- err
				return
			}
			got <- m.Type
		}
	}()
	return got, ended
}

func write(t *testing.T, c *net.TCPConn, s *source) {
	t.Helper()
	_, err := c.Write(s.Bytes())
	must(t, err)
	s.Reset()
}

// iterate keeps sending a few dirty pages, as the source's QEMU does, until the permission to stop the guest
// (SWITCHOVER_ACK) arrives.
func iterate(t *testing.T, c *net.TCPConn, s *source, got <-chan uint16) {
	t.Helper()
	for range 1000 {
		s.pass(openPart, 0.01)
		write(t, c, s)
		select {
		case n := <-got:
			if n != stream.ReturnSwitchoverAck {
				t.Fatalf("message %d came; want SWITCHOVER_ACK", n)
			}
			return
		case <-time.After(10 * time.Millisecond):
		}
	}
	t.Fatal("no SWITCHOVER_ACK arrived, although almost no page is dirty")
}

func TestAckHeldUntilNearlyDone(t *testing.T) {
	p := newPair(t, nil)
	shut := make(chan struct{})
	p.serve(t, destination(shut))
	c := p.dial(t)
	got, _ := answers(c)
	s := newSource(1)
	s.pass(openPart, 1)
	write(t, c, s)
	select {
	case n := <-got:
		t.Fatalf("message %d came before the first pass was over", n)
	case <-time.After(300 * time.Millisecond):
	}
	s.pass(openPart, 1)
	iterate(t, c, s, got)
	s.command(stream.CommandSwitchoverStart)
	s.pass(openLast, 0.1)
	s.WriteString(deviceState)
	write(t, c, s)
	close(shut)
	if n := <-got; n != stream.ReturnShut {
		t.Fatalf("message %d came; want SHUT", n)
	}
	must(t, c.Close())
	m := p.await(t, "its end", func(s Status) bool { return s.Migrations[0].State == Done }).Migrations[0]
	if m.StopMs <= 0 || m.Passes < 1 || m.RAMBytes != 2*testPages*stream.PageSize {
		t.Errorf("%+v; want its stop, passes and memory", m)
	}
}

// Without libvirt, the destination starts the guest as soon as it has the device state. A rollback after that would run
// the guest twice.
func TestRollbackOnlyWhenSafe(t *testing.T) {
	const limit = 150 * time.Millisecond
	for _, k := range []struct {
		name                 string
		managed, deviceState bool
		rolledBack           bool
	}{
		{"libvirt, memory on its way", true, false, true},
		{"libvirt, all sent", true, true, true},
		{"plain QEMU, memory on its way", false, false, true},
		{"plain QEMU, all sent", false, true, false},
	} {
		port := freePort(t)
		if k.managed {
			port = managedPort(t)
		}
		p := newPairTo(t, port, func(near, _ *Options) { near.MaxStop = limit })
		shut := make(chan struct{})
		p.serve(t, destination(shut))
		c := p.dial(t)
		got, end := answers(c)
		s := newSource(1)
		s.pass(openPart, 1)
		iterate(t, c, s, got)
		began := time.Now()
		s.command(stream.CommandSwitchoverStart)
		if k.deviceState {
			s.pass(openLast, 0.1)
			s.WriteString(deviceState)
		}
		write(t, c, s)
		wait := 4 * limit
		if k.rolledBack {
			wait = time.Minute
		}
		select {
		case err := <-end:
			took := time.Since(began)
			if !k.rolledBack || !errors.Is(err, syscall.ECONNRESET) || took < limit-startsLate {
				t.Errorf("%s: the source's connection ended after %v: %v", k.name, took, err)
			}
			m := p.await(t, "its end", func(s Status) bool { return s.Migrations[0].State != Stopped }).Migrations[0]
			if m.State != RolledBack || m.StopMs < 1e3*limit.Seconds()-1 {
				t.Errorf("%s: %+v; want %s, and its stop", k.name, m, RolledBack)
			}
		case <-time.After(wait):
			if k.rolledBack {
				t.Errorf("%s: no rollback after %v", k.name, wait)
			}
		}
		close(shut)
		c.Close()
	}
}

// Under Proxmox, the source's QEMU does not wait for replies from the destination, and may give up the guest as soon as
// it has sent the last byte. The relay must not abort such a migration, because the guest would be lost.
func TestNoReturnPathNoRollback(t *testing.T) {
	const limit = 50 * time.Millisecond
	p := newPairTo(t, managedPort(t), func(near, _ *Options) { near.MaxStop = limit })
	loaded, got := make(chan struct{}), make(chan []byte, 1)
	p.serve(t, func(c *net.TCPConn) {
		b, _ := io.ReadAll(c)
		got <- b
		<-loaded
	})
	s := newSource(1)
	whole := s.Bytes()
	copy(whole[24:], whole[29:]) // remove the command that opens the return path
	s.Truncate(len(whole) - 5)
	s.pass(openPart, 1)
	s.command(stream.CommandSwitchoverStart)
	s.pass(openLast, 0.1)
	s.WriteString(deviceState)
	c := p.dial(t)
	write(t, c, s)
	must(t, c.CloseWrite())
	if b := <-got; !bytes.HasSuffix(b, []byte(deviceState)) {
		t.Errorf("the destination got %d bytes, and not the device state at their end", len(b))
	}
	time.Sleep(3 * limit)
	if m := p.await(t, "the migration",
		func(s Status) bool { return len(s.Migrations) == 1 }).Migrations[0]; m.State != Stopped {
		t.Errorf("after the limit: %+v; want the state to be still stopped", m)
	}
	close(loaded)
	m := p.await(t, "its end", func(s Status) bool { return s.Migrations[0].State != Stopped }).Migrations[0]
	if m.State != Done || m.StopMs < 1e3*limit.Seconds() || m.Note != noLimit {
		t.Errorf("%+v; want state done, the downtime, and a note that the limit was not enforced", m)
	}
}

// Apart from sending the last pages, the guest's downtime must be only one round trip.
func TestSpeedStopTakesOneRoundTrip(t *testing.T) {
	const oneWay = 50 * time.Millisecond
	p := newPair(t, func(near, far *Options) { _, near.Peer = newTestProxy(t, far.Listen, oneWay) })
	p.serve(t, func(c *net.TCPConn) {
		b, all := make([]byte, 64<<10), 0
		for acked, shut := false, false; ; {
			n, err := c.Read(b)
			if err != nil {
				return
			}
			all += n
			if !acked && all >= 29 {
				acked = true
				_ = stream.WriteReturn(c, stream.ReturnMessage{Type: stream.ReturnSwitchoverAck})
			}
			if !shut && bytes.HasSuffix(b[:n], []byte(deviceState)) {
				shut = true
				_ = stream.WriteReturn(c, stream.ReturnMessage{Type: stream.ReturnShut, Data: make([]byte, 4)})
			}
		}
	})
	c := p.dial(t)
	got, _ := answers(c)
	s := newSource(1)
	s.pass(openPart, 1)
	iterate(t, c, s, got)
	began := time.Now()
	s.command(stream.CommandSwitchoverStart)
	s.pass(openLast, 0.2)
	s.WriteString(deviceState)
	write(t, c, s)
	<-got
	if took := time.Since(began); took > 3*oneWay {
		t.Errorf("the stop took %v over a line with %v of round trip", took, 2*oneWay)
	} else {
		t.Log(took)
	}
}
