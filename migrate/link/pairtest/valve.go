package pairtest

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Valve is a TCP proxy that can be shut. While it is shut, it holds all data back without losing any.
type Valve struct {
	t    testing.TB
	mu   sync.Mutex
	shut chan struct{} // not nil while it is shut; closed when it opens

	Delay atomic.Int64 // added to each forwarded chunk, in nanoseconds
}

// To returns a new local address whose connections are forwarded to address through the valve.
func (v *Valve) To(address string) string {
	v.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(v.t, err)
	v.t.Cleanup(func() { v.Open(); l.Close() })
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			v.t.Cleanup(func() { in.Close() })
			out, err := net.Dial("tcp", address)
			if err != nil {
				in.Close()
				continue
			}
			v.t.Cleanup(func() { out.Close() })
			go v.pass(in, out)
			go v.pass(out, in)
		}
	}()
	return l.Addr().String()
}

func (v *Valve) pass(from, to net.Conn) {
	defer func() { _ = to.(*net.TCPConn).CloseWrite() }() // the connection may be closed already
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		v.mu.Lock()
		shut := v.shut
		v.mu.Unlock()
		if shut != nil {
			<-shut
		}
		time.Sleep(time.Duration(v.Delay.Load()))
		if _, werr := to.Write(buffer[:n]); err != nil || werr != nil {
			if err != io.EOF {
				from.Close() // an error closes both directions; EOF closes only one
				to.Close()
			}
			return
		}
	}
}

// Shut stops forwarding data.
func (v *Valve) Shut() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.shut = make(chan struct{})
}

// Open resumes forwarding. It does nothing if the valve is open.
func (v *Valve) Open() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.shut != nil {
		close(v.shut)
		v.shut = nil
	}
}

// NewValve returns an open Valve.
func NewValve(t testing.TB) *Valve { return &Valve{t: t} }
