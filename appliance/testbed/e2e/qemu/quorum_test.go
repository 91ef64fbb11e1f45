package qemu

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/migrate/migratorapi"
)

// daemon returns the PID of a host's daemon in that host's namespace. The daemon is the child of PID 1 that has the
// argument "run".
func (c *testCluster) daemon(host string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	script := `for p in /proc/[0-9]*; do grep -qsz "^run$" $p/cmdline && grep -qs "^PPid:.1$" $p/status && echo ${p#/proc/}; done; true`
	out, err := c.Bed.Host(host).Exec(ctx, "sh", "-c", script)
	if err != nil {
		return "", err
	}
	pid := strings.TrimSpace(string(out))
	if _, err := strconv.Atoi(pid); err != nil {
		return "", fmt.Errorf("the daemon of %s: found %q; want one process", host, pid)
	}
	return pid, nil
}

func (c *testCluster) signalDaemon(host, pid, signal string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_, err := c.Bed.Host(host).Exec(ctx, "kill", "-"+signal, pid)
	return err
}

// A host that is cut off from the others may stop its guest for a move only while its remaining lease covers the whole
// downtime budget. With a budget of 2.5 s it must refuse once 3 s of the 5 s lease are left, so there is still time to
// renew the lease before the guest is killed. The test then restores the links, and accepts three outcomes. The move
// continues under the renewed lease; or it is refused because the destination was unreachable too long; or the
// migrator notices the broken link first and the move is retried.
func TestE2EGuestIsNotStoppedForMoveWithoutQuorum(t *testing.T) {
	c := newClusterWith(t, 2500*time.Millisecond, DefaultTiming())
	before, _ := c.Observer.Last(c.settings.GocbRef)
	from := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	asked, err := c.BeforeStop(ctx, func() error {
		if err := everyLink(hostA, c.Bed.Stall); err != nil {
			return err
		}
		_, err := c.Wait(10*time.Second, "host-a's lease to run short", func(s api.Status) bool {
			return s.Host == hostA && s.LeaseLeftS < 2.8
		})
		// Restore host-a's links in 300 ms. The test restores them again further down, in case this timer fires late.
		time.AfterFunc(300*time.Millisecond, func() { _ = everyLink(hostA, c.Bed.Heal) })
		return err
	})
	must(t, err)
	last := c.move(hostB)
	must(t, <-asked)
	must(t, everyLink(hostA, c.Bed.Heal))
	var result migratorapi.Result
	must(t, json.Unmarshal(last.Result, &result))
	here, other := hostA, hostB
	switch {
	case last.Outcome == "moved" || last.Outcome == "failed" && result.LinkBroke:
		here, other = hostB, hostA
	case last.Outcome != "refused":
		t.Errorf("outcome = %q (%s); want moved, refused, or failed for the link", last.Outcome, last.Reason)
	}
	if after := c.verified(here); after.Report.BootID != before.Report.BootID {
		t.Error("the guest was killed and booted again")
	}
	gap, at := c.since(from).LargestGap()
	t.Logf("%s (%s); largest gap %v, %v after the request", last.Outcome, last.Reason, gap, at.Sub(from))
	if blackout := gap - c.settings.GoosePeriod; blackout > testBudget {
		t.Errorf("blackout = %v although the guest was not to be stopped", blackout)
	}
	if again := c.move(other); again.Outcome != "moved" {
		t.Errorf("the next move ended %q (%s); want moved", again.Outcome, again.Reason)
	}
	c.verified(other)
}

// patientTiming returns timeouts with a 9 s lease, so that no host loses its lease and kills its guest in these tests.
// Up to 3 s may have passed since the last renewal, the tests remove the quorum for 1.8 s, and an election takes up to
// 4 s on a busy machine. A 5 s lease once proved too short.
func patientTiming() Timing {
	t := DefaultTiming()
	t.Lease = 9 * time.Second
	return t
}

// The cluster loses its quorum just after the source was allowed to stop the guest. The rest of the move needs no
// quorum. If the two migrators stay connected, the move completes. If the source loses all links, the move is
// rolled back. The result is written to the Raft log later.
func TestE2EQuorumLossAfterStopKeepsBudget(t *testing.T) {
	c := newClusterWith(t, testBudget, patientTiming())
	before, _ := c.Observer.Last(c.settings.GocbRef)
	pid, err := c.daemon(hostB)
	must(t, err)
	for _, loss := range []struct {
		name       string
		lose, heal func() error
		outcomes   []string
	}{
		{"the witness is cut off and the destination's daemon hangs", func() error {
			return errors.Join(everyLink(WitnessHost, c.Bed.Stall), c.signalDaemon(hostB, pid, "STOP"))
		}, func() error {
			return errors.Join(everyLink(WitnessHost, c.Bed.Heal), c.signalDaemon(hostB, pid, "CONT"))
		}, []string{"moved", "rolled-back"}},
		{"the source is cut off", func() error { return everyLink(hostA, c.Bed.Stall) }, func() error {
			return everyLink(hostA, c.Bed.Heal)
		}, []string{"rolled-back"}},
	} {
		from := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		healed := make(chan error, 1)
		asked, err := c.BeforeStop(ctx, func() error {
			// The network outage lasts longer than the guest is stopped for the move, but ends before a lease or a
			// watchdog expires.
			time.AfterFunc(1800*time.Millisecond, func() { healed <- loss.heal() })
			return loss.lose()
		})
		must(t, err)
		last := c.move(hostB)
		must(t, <-asked)
		must(t, <-healed)
		cancel()
		where, ok := hostA, false
		for _, o := range loss.outcomes {
			ok = ok || last.Outcome == o
		}
		if !ok {
			t.Fatalf("%s: outcome = %q (%s); want one of %v", loss.name, last.Outcome, last.Reason, loss.outcomes)
		}
		if last.Outcome == "moved" {
			where = hostB
		}
		_, err = c.Wait(time.Minute, "the cluster state to show the guest's host", func(s api.Status) bool {
			return len(s.Guests) == 1 && s.Guests[0].Owner == where && s.Guests[0].Move == ""
		})
		must(t, err)
		if after := c.verified(where); after.Report.BootID != before.Report.BootID {
			t.Errorf("%s: the guest was killed and booted again", loss.name)
		}
		gap, _ := c.since(from).LargestGap()
		t.Logf("%s: %s (%s); largest gap %v", loss.name, last.Outcome, last.Reason, gap)
		if blackout := gap - c.settings.GoosePeriod; blackout > testBudget {
			t.Errorf("%s: blackout = %v; the budget is %v", loss.name, blackout, testBudget)
		}
		if where == hostB {
			if back := c.move(hostA); back.Outcome != "moved" {
				t.Fatalf("%s: the move back ended %q (%s); want moved", loss.name, back.Outcome, back.Reason)
			}
			c.verified(hostA)
		}
	}
}

// committed waits until a move that is not listed in known has created its commit marker file. At that point the source
// has given up its right to run the guest, and is sending the COMMIT message to the destination.
func (c *testCluster) committed(ctx context.Context, source string, known map[string]bool) error {
	pattern := fmt.Sprintf("/proc/%d/root%s/bumpless/moves/*/%s",
		c.Bed.Host(source).PID(), RunDir, migratorapi.CommittedMarker)
	for ; ctx.Err() == nil; time.Sleep(200 * time.Microsecond) {
		found, err := filepath.Glob(pattern)
		if err != nil {
			return err
		}
		for _, path := range found {
			if move := filepath.Base(filepath.Dir(path)); !known[move] {
				known[move] = true
				return nil
			}
		}
	}
	return ctx.Err()
}

// The cluster loses its quorum a few milliseconds after the source has handed the guest over to the destination. The
// source may not have received the destination's confirmation, and the cluster state does not have the result yet. The
// guest must never run twice, and the cluster state must show its host once the hosts reconnect.
func TestE2EQuorumLossAfterCommitLeavesOneInstance(t *testing.T) {
	c := newClusterWith(t, testBudget, patientTiming())
	before, _ := c.Observer.Last(c.settings.GocbRef)
	known, where, open := map[string]bool{}, hostA, 0
	for _, lost := range [][]string{{hostA, hostB, WitnessHost}, {hostA}, {hostB}} {
		from, to, began := where, map[string]string{hostA: hostB, hostB: hostA}[where], time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		all := func(do func(host, lan string) error) (err error) {
			for _, host := range lost {
				err = errors.Join(err, everyLink(host, do))
			}
			return err
		}
		injected := make(chan error, 1)
		go func() {
			err := c.committed(ctx, from, known)
			injected <- errors.Join(err, all(c.Bed.Stall))
		}()
		_, err := api.Move.Call(ctx, c.Client(to), api.MoveRequest{Guest: guest1, To: to})
		must(t, err)
		must(t, <-injected)
		cut, err := api.GetStatus.Call(ctx, c.Client(lost[0]), api.Nothing{})
		must(t, err)
		if len(cut.Guests) == 1 && cut.Guests[0].Move != "" {
			open++
		}
		time.Sleep(1800 * time.Millisecond) // shorter than the lease and the watchdog timeout
		must(t, all(c.Bed.Heal))
		cancel()
		st, err := c.Wait(time.Minute, "the cluster state to show the guest's host", func(s api.Status) bool {
			return len(s.Guests) == 1 && s.Guests[0].Move == "" && len(s.Guests[0].MayRun) == 1 &&
				s.Guests[0].LocalState == "running" && s.Host == s.Guests[0].Owner
		})
		must(t, err)
		where = st.Guests[0].Owner
		if after := c.verified(where); after.Report.BootID != before.Report.BootID {
			t.Errorf("%v lost: the guest was killed and booted again", lost)
		}
		gap, _ := c.since(began).LargestGap()
		t.Logf("%v lost after COMMIT: the guest, which was on %s, runs on %s; largest gap %v", lost, from, where, gap)
		// The fault that removed the quorum also cut the link between the two migrators. So the outcome of
		// the move may stay unknown until the hosts reconnect.
		if limit := testBudget + 1800*time.Millisecond + 2*time.Second; gap > limit {
			t.Errorf("%v lost: the guest was out for %v; want at most %v", lost, gap, limit)
		}
	}
	if open == 0 {
		t.Error("every move's result was committed before the quorum was lost, so the test proves nothing")
	}
}
