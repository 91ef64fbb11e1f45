package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/pair"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/qemu"
)

// daemons simulates the connection between the two hosts' daemons. It carries a repeated COMMIT that bypasses the
// migrators (see package migrator). Link faults affect this connection. Faults in the relays do not, because the relays
// carry only the migrators' connections.
//
//	source daemon ==TCP over LAN A, then B==> destination daemon: kills its migrator, resumes the instance
type daemons struct {
	listeners []net.Listener
	addresses []string
}

// These timeouts match the daemon's timeouts (appliance/daemon/guests/moves, commitretry.go).
const (
	commitTimeout = time.Second
	secondLAN     = 200 * time.Millisecond
)

// listen plays the destination's daemon. It accepts the COMMIT message, which hands the guest over, when the source's
// daemon sends it again. It answers each message with the result of settle.
func (d *daemons) listen(host *testbed.Host, addresses []string, settle func() string) error {
	for _, address := range addresses {
		var l net.Listener
		if err := host.InNetwork(func() (err error) { l, err = net.Listen("tcp", address); return err }); err != nil {
			return err
		}
		d.listeners, d.addresses = append(d.listeners, l), append(d.addresses, l.Addr().String())
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				go func() {
					defer c.Close()
					if line, _ := bufio.NewReader(c).ReadString('\n'); line == commitLine {
						_, _ = fmt.Fprintln(c, settle()) // the client may have timed out
					}
				}()
			}
		}()
	}
	return nil
}

const (
	commitLine = "COMMIT\n"
	itRuns     = "it runs"
)

// commit sends the COMMIT message, which hands the guest over, to the destination's daemon. It tries each LAN, starting
// one shortly after the other. It returns the first response, or the reason why there was none.
func (d *daemons) commit(host *testbed.Host) string {
	type answer struct {
		text string
		err  error
	}
	answers := make(chan answer, len(d.addresses))
	for i, address := range d.addresses {
		go func() {
			time.Sleep(time.Duration(i) * secondLAN)
			text, err := ask(host, address)
			answers <- answer{text, err}
		}()
	}
	reason, late := "no answer within "+commitTimeout.String(), time.After(commitTimeout)
	for range d.addresses {
		select {
		case a := <-answers:
			if a.err == nil {
				return a.text
			}
			reason = a.err.Error()
		case <-late:
			return reason
		}
	}
	return reason
}

func ask(host *testbed.Host, address string) (string, error) {
	var c net.Conn
	err := host.InNetwork(func() (err error) { c, err = net.DialTimeout("tcp", address, commitTimeout); return err })
	if err != nil {
		return "", err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(commitTimeout)) // the following calls report any error
	if _, err := fmt.Fprint(c, commitLine); err != nil {
		return "", err
	}
	line, err := bufio.NewReader(c).ReadString('\n')
	return strings.TrimSpace(line), err
}

func (d *daemons) close() {
	for _, l := range d.listeners {
		l.Close()
	}
}

// commitResponse is the destination daemon's answer to a resent COMMIT message, and how long the answer took.
type commitResponse struct {
	text  string
	after time.Duration
}

// sendCommitAgain resends the COMMIT message to the destination, as the source's daemon would. It does so only if the
// commit marker file shows that the source has given up the guest. It reports whether the guest runs at the
// destination.
func (s *switchover) sendCommitAgain() (runs bool) {
	if _, err := os.Lstat(filepath.Join(s.dir, migratorapi.CommittedMarker)); err != nil {
		return false
	}
	began := time.Now()
	text := s.daemons.commit(s.h.Bed.Host(s.from))
	s.answer.Store(&commitResponse{text, time.Since(began)})
	return text == itRuns
}

// onCommitTimeout is called when the source has handed the guest over with the COMMIT message, and the destination has
// not confirmed in time that the guest is running.
func (s *switchover) onCommitTimeout() {
	if s.again.Answered() {
		s.source.Send("runs")
	} else {
		s.source.Kill() // the cluster state decides where the guest runs
	}
}

// settleCommit does what the destination's daemon does when it learns that the source has handed the guest over. A real
// daemon learns that from the source's daemon or from the cluster state.
func (s *switchover) settleCommit() string {
	if !s.arrival.Commit() {
		return "too late"
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*commitTimeout)
	defer cancel()
	runs, reason := s.arrival.Settle(ctx, s.destination.Kill)
	if !runs {
		return reason
	}
	return itRuns
}

// watchDestination waits for the destination migrator to exit and then handles its result, as the daemon would.
func (s *switchover) watchDestination() {
	<-s.destination.Done
	r := s.destination.Result
	moved := r != nil && r.Outcome == migratorapi.Moved
	s.arrival.End(context.Background(), moved, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), commitTimeout)
		defer cancel()
		return qemu.RunLoaded(ctx, s.h.Runners[s.to].MoveSocket(pair.Guest, s.incoming))
	})
	close(s.arrived)
}
