package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/refsite"
	"bumpless/appliance/testbed/station"
)

const (
	loadPairs            = 10 // each pair has one move without load and one with load
	browsers, mmsClients = 10, 3
	// Under emulation, QEMU misses a dirty page in about one move of 30. The digest then rolls the move back.
	maxRollbacks = 2
)

var errRolledBack = errors.New("a move was rolled back, and gives no figure")

var servers = []string{refsite.HostA, refsite.HostB}

// movesUnderLoad compares the blackouts of moves with and without load on the front ends of both servers.
func (s *story) movesUnderLoad() error {
	var quiet, loaded []float64
	rollbacks := 0
	for pair := range loadPairs {
		// Swap the sequence in every second pair, so that both kinds of moves go in both directions.
		for _, load := range []bool{pair%2 == 1, pair%2 == 0} {
			ms, err := s.timedMove(load)
			for ; errors.Is(err, errRolledBack) && rollbacks < maxRollbacks; ms, err = s.timedMove(load) {
				rollbacks++
				s.logf("%v; the move is repeated", err)
			}
			if err != nil {
				return err
			}
			if load {
				loaded = append(loaded, ms)
			} else {
				quiet = append(quiet, ms)
			}
		}
	}
	a, b := quartiles(quiet), quartiles(loaded)
	s.logf("blackout without load: median %.0f ms, quartiles %.0f and %.0f, longest %.0f", a[1], a[0], a[2], slices.Max(quiet))
	s.logf("blackout with load:    median %.0f ms, quartiles %.0f and %.0f, longest %.0f", b[1], b[0], b[2], slices.Max(loaded))
	s.logf("%d moves of each kind; %d more were rolled back", loadPairs, rollbacks)
	if spread := max(a[2]-a[0], b[2]-b[0]); b[1]-a[1] > spread {
		return fmt.Errorf("the load adds %.0f ms to the median, which is more than the interquartile range of %.0f ms",
			b[1]-a[1], spread)
	}
	return nil
}

func quartiles(values []float64) (q [3]float64) {
	sorted := slices.Sorted(slices.Values(values))
	for i := range q {
		at := float64(i+1) / 4 * float64(len(sorted)-1)
		low := int(at)
		q[i] = sorted[low] + (at-float64(low))*(sorted[min(low+1, len(sorted)-1)]-sorted[low])
	}
	return q
}

// timedMove moves the gateway to the other server, and returns its blackout on the station bus in milliseconds.
func (s *story) timedMove(load bool) (ms float64, err error) {
	if err := s.awaitStatus("the site to be healthy", healthy); err != nil {
		return 0, err
	}
	situation := func() (string, error) { return "no load", nil }
	if load {
		if situation, err = s.startLoad(); err != nil {
			return 0, err
		}
	}
	s.sleep(2 * time.Second)
	to := other(s.hostOf(refsite.Gateway))
	_, err = s.quietly("guest", "move", refsite.Gateway, to)
	if err == nil {
		err = s.awaitBus("the gateway to arrive", refsite.Gateway, func(x observer.Sighting) bool { return x.Source == to })
	} else if s.hostOf(refsite.Gateway) != to {
		err = fmt.Errorf("%w (load: %v): %w", errRolledBack, load, err)
	}
	s.sleep(s.options.budget) // a stall after the switchover counts too
	text, loadErr := situation()
	if err := errors.Join(err, loadErr); err != nil {
		return 0, err
	}
	moves := s.result(nil).Moves
	ms = moves[len(moves)-1].BlackoutMs
	s.logf("move to %s: blackout %3.0f ms; %s", to, ms, text)
	return ms, nil
}

// startLoad connects the clients and starts the floods. stop ends them, and describes what they have done. It returns
// an error if a client was disconnected.
func (s *story) startLoad() (stop func() (string, error), err error) {
	ctx, cancel := context.WithCancel(s.ctx)
	var clients sync.WaitGroup
	var events, reads atomic.Int64
	failures := make(chan error, browsers+mmsClients)
	defer func() {
		if err != nil {
			cancel()
			clients.Wait()
		}
	}()
	for i := range browsers {
		if i == len(s.pages) {
			link, err := s.webLink(servers[i%2])
			if err != nil {
				return nil, err
			}
			page, err := station.LogInWithLink(s.ctx, link)
			if err != nil {
				return nil, err
			}
			s.pages = append(s.pages, page)
		}
		page := s.pages[i]
		clients.Go(func() { failures <- page.Follow(ctx, "/", func(bool) { events.Add(1) }) })
	}
	for i := range mmsClients {
		g, err := station.DialGateway(refsite.Management(servers[i%2])+":"+station.MMSPort, nil, i+2)
		if err != nil {
			return nil, err
		}
		clients.Go(func() {
			defer g.Close()
			var err error
			for ; err == nil && ctx.Err() == nil; reads.Add(1) {
				_, err = g.Read(g.Domain + "/LLN0$ST")
				time.Sleep(100 * time.Millisecond)
			}
			failures <- err
		})
	}
	// A real attacker has a CPU of their own, so the flood's process must not take CPU time from the hosts.
	flood := exec.CommandContext(ctx, "nice", "-n", "19", fmt.Sprint("/proc/", os.Getpid(), "/exe"), floodCommand)
	attacks, err := flood.StdinPipe()
	if err != nil {
		return nil, err
	}
	var report strings.Builder
	flood.Stdout, flood.Stderr = &report, &report
	if err := flood.Start(); err != nil {
		return nil, err
	}
	return func() (string, error) {
		errs := []error{attacks.Close(), flood.Wait()}
		cancel()
		clients.Wait()
		for len(failures) > 0 {
			errs = append(errs, <-failures)
		}
		return fmt.Sprintf("%d page updates, %d MMS reads, %s", events.Load(), reads.Load(),
			strings.TrimSpace(report.String())), errors.Join(errs...)
	}, nil
}

// floodCommand is the argument that makes this program call flood.
const floodCommand = "flood"

// flood sends random bytes to every port of the servers' front ends as fast as it can, until its standard input closes.
// It keeps the last 200 connections to each port open.
func flood() {
	var connections, datagrams atomic.Int64
	noise := make([]byte, 512)
	rand.Read(noise)
	for _, host := range servers {
		for _, port := range []string{station.WebPort, station.MetricsPort, station.MMSPort} {
			go func() {
				var open [200]net.Conn
				for i := 0; ; i = (i + 1) % len(open) {
					if open[i] != nil {
						open[i].Close()
					}
					var err error
					if open[i], err = net.DialTimeout("tcp", refsite.Management(host)+":"+port, time.Second); err == nil {
						connections.Add(1)
						_, _ = open[i].Write(noise[:i%2*len(noise)]) // the server may have closed the connection
					}
				}
			}()
		}
		go func() {
			conn, err := net.Dial("udp", refsite.Management(host)+":"+station.SNMPPort)
			for ; err == nil; datagrams.Add(1) {
				_, err = conn.Write(noise)
			}
		}()
	}
	_, _ = os.Stdin.Read(make([]byte, 1)) // returns when the input closes
	fmt.Printf("%d hostile connections, %d hostile datagrams\n", connections.Load(), datagrams.Load())
}
