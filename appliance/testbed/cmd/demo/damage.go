package main

import (
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
)

// powerBack: the host that lost its power has it again, and redundancy is restored.
func (s *story) powerBack() error {
	s.logf("7. %s has power again; the site waits until it is well", hostB)
	if err := s.cluster.PowerOn(hostB); err != nil {
		return err
	}
	_, err := s.cluster.Wait(time.Minute, "three hosts in contact, and healthy servers", func(st api.Status) bool {
		n := 0
		for _, h := range st.Hosts {
			if h.Votes && (h.Role == "witness" || h.LastContactS != nil && *h.LastContactS < 1 && h.Health == "ok") {
				n++
			}
		}
		return n == 3 && st.Leader != ""
	})
	return err
}

// damage: a disk of host-a reports that it can only be read. The site reacts automatically.
func (s *story) damage() error {
	s.logf("8. a disk of %s reports damage (played to the daemon's own reader); the site reacts automatically", hostA)
	from := time.Now()
	if err := s.cluster.WarnOfDisk(hostA, testbed.DiskReadOnly); err != nil {
		return err
	}
	if err := s.movedTo(hostB, from); err != nil {
		return err
	}
	s.logf("the guest runs on %s %.1f s later; it verifies its memory", hostB, time.Since(from).Seconds())
	last, err := s.verified(hostB)
	if err != nil {
		return err
	}
	if err := s.takeMoves("evacuation", last.Report.CorruptPages); err != nil {
		return err
	}
	from = time.Now()
	if err := s.cluster.WarnOfDisk(hostA, 0); err != nil {
		return err
	}
	s.logf("the damage is gone; the guest returns when %s has been well for %v", hostA, restoreAfter)
	if err := s.movedTo(hostA, from); err != nil {
		return err
	}
	if last, err = s.verified(hostA); err != nil {
		return err
	}
	return s.takeMoves("return", last.Report.CorruptPages)
}

// movedTo waits until the guest sends from that host, later than from.
func (s *story) movedTo(host string, from time.Time) error {
	_, err := s.cluster.Observer.Wait(s.settings.GocbRef, restoreAfter+time.Minute, func(x testbed.Sighting) bool { return x.At.After(from) && x.Source == host })
	return err
}
