package main

import (
	"context"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
)

// stillAtMost bounds how long the guest's writes may stand still when the other server is lost:
// package replication waits 4 s for it, the log takes its time, and this machine is busy.
const stillAtMost = 8 * time.Second

// interruptions cost the guest no restart, and its writes a pause.
func (s *site) interruptions() error {
	first, err := s.heard(time.Now(), 2*time.Minute)
	if err != nil {
		return err
	}
	if _, err := s.Wait(3*time.Minute, "the first copy of the disk to be in sync", inSync); err != nil {
		return err
	}
	here, there := first.Source, other(first.Source)

	still, err := s.still(first, func(ctx context.Context) error {
		if err := s.Bed.Host(here).KillDaemon(ctx); err != nil {
			return err
		}
		return s.StartDaemon(here)
	})
	if err != nil {
		return fmt.Errorf("the daemon of the guest's host is restarted: %w", err)
	}
	fmt.Printf("the daemon of the guest's host is restarted: writes stand still for %.1f s\n", still.Seconds())
	if _, err := s.Wait(time.Minute, "the copy to be in sync as before", inSync); err != nil {
		return err
	}

	still, err = s.still(first, func(context.Context) error { return s.Bed.PowerCut(there) })
	if err != nil {
		return fmt.Errorf("the other server loses its power: %w", err)
	}
	fmt.Printf("the other server loses its power: writes stand still for %.1f s\n", still.Seconds())
	if _, err := s.Wait(time.Minute, "the log to say that the copy is old", func(st api.Status) bool { return len(st.Guests) == 1 && !inSync(st) }); err != nil {
		return err
	}
	return s.PowerOn(there)
}

// still is the longest time without an acknowledged write around an event.
func (s *site) still(before testbed.Sighting, event func(context.Context) error) (longest time.Duration, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	from := time.Now()
	if err := event(ctx); err != nil {
		return 0, err
	}
	time.Sleep(2 * stillAtMost)
	var last testbed.Sighting
	for _, x := range s.Observer.Between(s.ref, from, time.Now()) {
		if x.Report.BootID != before.Report.BootID {
			return 0, fmt.Errorf("the guest was booted again")
		}
		if last.At.IsZero() || x.Report.DiskWritten != last.Report.DiskWritten {
			last = x
		}
		longest = max(longest, x.At.Sub(last.At))
	}
	if longest > stillAtMost {
		return longest, fmt.Errorf("the guest's writes stand still for %.1f s, at most %v are allowed", longest.Seconds(), stillAtMost)
	}
	return longest, nil
}
