package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"bumpless/appliance/testbed/protection"
)

const (
	idleMiB = 1024
	// window is the time over which one largest gap and one reading of the memory are taken.
	window = 5 * time.Second
)

// Idle compares a site whose idle protection guest has a warm standby with the same site before the standby.
type Idle struct {
	Without Period `json:"without"`
	With    Period `json:"with"`
}

// Period describes both servers over some time. 100 % is one core.
type Period struct {
	Minutes     float64 `json:"minutes"`
	CPUPercent  float64 `json:"cpu_percent"` // all processes, without the guest's vCPU
	VCPUPercent float64 `json:"vcpu_percent"`
	MbitPerS    float64 `json:"mbit_per_s"` // sent on both LANs
	// GapsMs and MemoryMiB have one value for each window: the largest gap between two GOOSE frames, and the private
	// memory of all processes.
	GapsMs    []float64 `json:"gaps_ms"`
	MemoryMiB []float64 `json:"memory_mib"`
}

// measureIdle observes a guest that receives Sampled Values, publishes GOOSE and has no other work.
func measureIdle(ctx context.Context, o options, dir string) (idle *Idle, err error) {
	s := newSite(ctx, o, idleMiB)
	s.removeDisk()
	if o.noSV {
		s.guest.Settings.SvID = ""
	}
	s.guest.Settings.Dirty = []protection.Region{{Name: "still", MiB: 4, WriteBytes: 64}}
	length := max(time.Duration(o.minutes*float64(time.Minute)), 4*window)
	err = s.run(o, dir, func() error {
		if err := s.withOnlyInstance(fill); err != nil {
			return err
		}
		logf("without a standby")
		without, err := s.observe(min(length, 2*time.Minute))
		if err != nil {
			return err
		}
		if err := s.warmUp(); err != nil {
			return err
		}
		first := s.standbyID
		logf("with a warm standby")
		with, err := s.observe(length)
		if err != nil {
			return err
		}
		idle = &Idle{without, with}
		if err := s.warm(); err != nil || s.standbyID != first {
			return errors.Join(err, errors.New("the standby has not lasted"))
		}
		return nil
	})
	return idle, err
}

func (s *site) observe(length time.Duration) (p Period, err error) {
	began := time.Now()
	vcpu0, rest0 := s.serversCPU()
	bytes0, err := s.serversBytes()
	if err != nil {
		return p, err
	}
	for n := 1; time.Since(began) < length; n++ {
		from := time.Now()
		if err := sleep(s.ctx, window); err != nil {
			return p, err
		}
		now := time.Now()
		gap, _ := s.since(from).LargestGapUntil(now, now)
		s.Observer.Forget(from)
		p.GapsMs = append(p.GapsMs, ms(gap))
		p.MemoryMiB = append(p.MemoryMiB, ownMiB(s.processes(anyProcess, servers...)))
		if n%12 == 0 {
			logf("largest gap %.1f ms, memory %.0f MiB", slices.Max(p.GapsMs[n-12:]), p.MemoryMiB[n-1])
		}
	}
	vcpu, rest := s.serversCPU()
	bytes, err := s.serversBytes()
	took := time.Since(began).Seconds()
	p.Minutes, p.MbitPerS = took/60, float64(bytes-bytes0)*8/1e6/took
	p.CPUPercent, p.VCPUPercent = 100*(rest-rest0).Seconds()/took, 100*(vcpu-vcpu0).Seconds()/took
	return p, err
}

func (s *site) serversBytes() (int64, error) {
	a, errA := s.Bed.LinkBytes(servers[0])
	b, errB := s.Bed.LinkBytes(servers[1])
	return a + b, errors.Join(errA, errB)
}
