package pair

import (
	"errors"
	"fmt"
	"time"

	"bumpless/appliance/testbed"
)

// Verify waits for two verification passes over the guest's memory and disk. The second pass is certain to have
// started on the current host after this call. Verify returns the number of newly found corrupt pages.
// It returns an error if the guest rebooted or stopped publishing.
func (p *Pair) Verify() (uint64, error) {
	from := time.Now()
	here := func(s testbed.Sighting) bool { return s.At.After(from) && s.Source == p.At }
	first, err := p.Observer.Wait(p.Settings.GocbRef, VerifyWait, here)
	if err != nil {
		return 0, err
	}
	s, err := p.Observer.Wait(p.Settings.GocbRef, VerifyWait, func(s testbed.Sighting) bool {
		return here(s) && (s.Report.BootID != p.BootID || s.Report.VerifyPasses >= first.Report.VerifyPasses+2 &&
			(!p.writesDisk || s.Report.DiskPasses >= first.Report.DiskPasses+2))
	})
	if err != nil {
		return 0, err
	}
	if s.Report.BootID != p.BootID {
		return 0, errors.New("the guest has rebooted")
	}
	if failed := s.Report.LoadFailures - p.failures; failed > 0 {
		p.failures += failed
		return 0, fmt.Errorf("the guest's load failed %d times; console: %s", failed, p.Console())
	}
	found := s.Report.CorruptPages - p.corrupt
	p.corrupt += found
	return found, nil
}

// Afterglow is how long QEMU's CPU emulator (TCG) spends translating the guest's code again after a move. Gaps between
// the guest's frames in that period count as part of the move's blackout.
const Afterglow = time.Second

// Blackout returns the largest gap between the guest's GOOSE frames during a move, minus the normal GOOSE period. The
// arguments give the source host and the times at which the move began and ended. Gaps count until Afterglow after the
// guest's first frame from the other host, or after the end of the move if the guest stayed on the source.
func (p *Pair) Blackout(from string, began, end time.Time) time.Duration {
	now := time.Now()
	seen := p.Observer.Between(p.Settings.GocbRef, began, now)
	return blackout(seen, from, end, now, p.Settings.GoosePeriod)
}

// blackout implements Blackout. It includes the time after end even if the guest did not move, because the guest's
// next frame comes later than the hypervisor's report that the guest has resumed.
func blackout(seen testbed.Sightings, from string, end, now time.Time, period time.Duration) time.Duration {
	for _, s := range seen {
		if s.Source != from {
			end = s.At
			break
		}
	}
	gap, _ := seen.LargestGapUntil(end.Add(Afterglow), now)
	return max(0, gap-period)
}
