package main

import (
	"slices"
	"time"

	"bumpless/appliance/testbed/pair"
)

// check observes the guest until it has verified its memory. It records how many instances send on the bus, any
// corruption that the guest finds, and which instance has locked the disk.
func (s *switchover) check() error {
	h, settled := s.h, time.Now()
	var err error
	if s.row.CorruptPages, err = h.Verify(); err != nil {
		return err
	}
	last, _ := h.Observer.Last(h.Settings.GocbRef) // Verify has already received a frame
	s.row.CorruptBlocks = uint64(last.Report.DiskCorrupt) - h.corruptBlocks
	h.corruptBlocks += s.row.CorruptBlocks
	s.row.Instances = max(s.row.Instances, h.Observer.Between(h.Settings.GocbRef, s.began, time.Now()).MaxInstances())
	s.row.BlackoutMs = milliseconds(h.Blackout(s.from, s.began, settled))
	s.row.LockedAt, err = s.lockedAt()
	return err
}

// lockedAt returns the host whose instance is the only holder of the disk lock. It returns "" if the disk is not
// locked, and "others" in any other case.
func (s *switchover) lockedAt() (string, error) {
	pids, err := lockers(s.h.disk)
	if err != nil || len(pids) == 0 {
		return "", err
	}
	for _, host := range pair.Hosts {
		instances, err := s.h.Runners[host].Find()
		if err != nil {
			return "", err
		}
		for _, c := range instances {
			if slices.Equal(pids, []int{c.PID}) {
				return host, nil
			}
		}
	}
	return "others", nil
}
