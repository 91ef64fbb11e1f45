package testbed

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// strip is a simulated power strip that acts as every host's watchdog. A host arms its outlet with the first
// "pet MILLISECONDS". From then on, the strip cuts the power if no further pet arrives within that time.
//
// An outlet behaves like a Linux watchdog with nowayout. It accepts one connection at a time. While it is armed, a new
// connection pets it, and so does the end of the connection, which comes when the last process has closed it.
type strip struct {
	bed *Bed

	mu      sync.Mutex
	outlets map[string]*outlet
}

type outlet struct {
	listener net.Listener
	user     net.Conn      // nil while no process has the outlet open
	timer    *time.Timer   // nil while not armed
	timeout  time.Duration // timeout given with the last pet
	cuts     int           // number of power cuts caused by watchdog expiry
}

// StripSocket returns the path of the socket on which a host pets its simulated watchdog. The test process and the host
// see the socket at the same path.
func (b *Bed) StripSocket(host string) string {
	return filepath.Join(b.options.Dir, host+".power")
}

// WatchdogCuts returns how often the host lost power because it did not pet its watchdog.
func (b *Bed) WatchdogCuts(host string) int {
	b.strip.mu.Lock()
	defer b.strip.mu.Unlock()
	return b.strip.outlets[host].cuts
}

// WatchdogTimeout returns the timeout of a host's last pet, 0 before the first.
func (b *Bed) WatchdogTimeout(host string) time.Duration {
	b.strip.mu.Lock()
	defer b.strip.mu.Unlock()
	return b.strip.outlets[host].timeout
}

func newStrip(b *Bed) (*strip, error) {
	s := &strip{bed: b, outlets: map[string]*outlet{}}
	for _, host := range b.options.Hosts {
		path := b.StripSocket(host)
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("power strip: %w", err)
		}
		l, err := net.Listen("unix", path)
		if err != nil {
			return nil, fmt.Errorf("power strip: %w", err)
		}
		s.outlets[host] = &outlet{listener: l}
		go s.accept(host, l)
	}
	return s, nil
}

func (s *strip) accept(host string, l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go s.serve(host, c)
	}
}

func (s *strip) serve(host string, c net.Conn) {
	defer c.Close()
	if !s.handOver(host, nil, c) {
		fmt.Fprintf(c, "error: busy\n")
		return
	}
	defer s.handOver(host, c, nil)
	lines := bufio.NewScanner(c)
	for lines.Scan() {
		word, number, _ := strings.Cut(lines.Text(), " ")
		ms, err := strconv.Atoi(number)
		if word != "pet" || err != nil || ms < 1 || ms > 3_600_000 {
			fmt.Fprintf(c, "error: want: pet MILLISECONDS\n")
			continue
		}
		s.pet(host, c, time.Duration(ms)*time.Millisecond)
		fmt.Fprintf(c, "ok\n")
	}
}

// handOver replaces the connection that has the host's simulated watchdog open, and restarts the watchdog's timer if it
// is running. It does nothing and returns false unless from is the current connection.
func (s *strip) handOver(host string, from, to net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.outlets[host]
	if o.user != from {
		return false
	}
	if o.user = to; o.timer != nil && o.timer.Stop() {
		o.timer.Reset(o.timeout)
	}
	return true
}

func (s *strip) pet(host string, c net.Conn, timeout time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.outlets[host]
	if o.user != c {
		return // the host has lost power
	}
	if o.timer != nil {
		o.timer.Stop()
	}
	o.timeout = timeout
	o.timer = time.AfterFunc(timeout, func() { s.expire(host) })
}

func (s *strip) expire(host string) {
	s.mu.Lock()
	s.outlets[host].cuts++
	s.mu.Unlock()
	_ = s.bed.PowerCut(host) // it does not matter if the host is already off
}

// disarm stops the watchdog timer of a host that is being switched off or on.
func (s *strip) disarm(host string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.outlets[host]
	if o.timer != nil {
		o.timer.Stop()
	}
	o.timer, o.user = nil, nil
}

func (s *strip) close() {
	for host, o := range s.outlets {
		s.disarm(host)
		o.listener.Close()
	}
}
