package main

import (
	"context"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
)

// maxWriteStall is how long the guest's writes may block when the other server fails. It allows for the 4 s timeout in
// package replication, a Raft commit, and a busy test machine.
const maxWriteStall = 8 * time.Second

// interruptions restarts the guest's daemon and then cuts the power of the other server. Each fault may pause the
// guest's writes but must not restart the guest.
func (s *site) interruptions() error {
	first, err := s.waitForDiskReport(time.Now(), 2*time.Minute)
	if err != nil {
		return err
	}
	if _, err := s.Wait(3*time.Minute, "the first sync of the disk replica", inSync); err != nil {
		return err
	}
	here, there := first.Source, other(first.Source)

	stall, err := s.writeStall(first, func(ctx context.Context) error {
		if err := s.Bed.Host(here).KillDaemon(ctx); err != nil {
			return err
		}
		return s.StartDaemon(here)
	})
	if err != nil {
		return fmt.Errorf("restart the daemon on the guest's host: %w", err)
	}
	fmt.Printf("restarting the daemon on the guest's host blocked writes for %.1f s\n", stall.Seconds())
	if _, err := s.Wait(time.Minute, "the replica to be in sync again", inSync); err != nil {
		return err
	}

	stall, err = s.writeStall(first, func(context.Context) error { return s.Bed.PowerCut(there) })
	if err != nil {
		return fmt.Errorf("cut the power of the other server: %w", err)
	}
	fmt.Printf("a power cut of the other server blocked writes for %.1f s\n", stall.Seconds())
	if _, err := s.Wait(time.Minute, "the replica to be marked as stale", func(st api.Status) bool {
		return len(st.Guests) == 1 && !inSync(st)
	}); err != nil {
		return err
	}
	return s.PowerOn(there)
}

// writeStall triggers an event and returns the longest time without an acknowledged write that follows it.
func (s *site) writeStall(
	before testbed.Sighting, event func(context.Context) error,
) (longest time.Duration, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	from := time.Now()
	if err := event(ctx); err != nil {
		return 0, err
	}
	time.Sleep(2 * maxWriteStall)
	var last testbed.Sighting
	for _, x := range s.Observer.Between(s.ref, from, time.Now()) {
		if x.Report.BootID != before.Report.BootID {
			return 0, fmt.Errorf("the guest was restarted")
		}
		if last.At.IsZero() || x.Report.DiskWritten != last.Report.DiskWritten {
			last = x
		}
		longest = max(longest, x.At.Sub(last.At))
	}
	if longest > maxWriteStall {
		return longest, fmt.Errorf("the guest's writes blocked for %.1f s; at most %v are allowed",
			longest.Seconds(), maxWriteStall)
	}
	return longest, nil
}
