package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/pair"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/vm"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

// Size has the moves of a guest of one size. A move that has not been measured is null.
type Size struct {
	MiB     int   `json:"mib"`
	Warm    *Move `json:"warm"`    // from the failing sensor reading, with a warm standby
	Cold    *Move `json:"cold"`    // from the command, without a standby
	Multifd *Move `json:"multifd"` // from QEMU's command migrate
}

// Move is one measured move.
type Move struct {
	// FirstFrameS is the time until the station bus has the guest's first frame from the other server.
	FirstFrameS float64 `json:"first_frame_s"`
	// RunningS is the time until the guest runs there. For Bumpless it is the time of the guest's last frame from the
	// old server plus StopMs, so it can be one GOOSE period too low.
	RunningS   float64 `json:"running_s"`
	StopMs     float64 `json:"stop_ms"`
	BlackoutMs float64 `json:"blackout_ms"`
	// BeforeS is the time for what precedes the move: warming the standby, or preparing multifd's destination.
	BeforeS float64 `json:"before_s,omitempty"`
	// SourceMiB and DestinationMiB are the peaks of the migrators' memory, their page caches included.
	SourceMiB      float64 `json:"source_mib,omitempty"`
	DestinationMiB float64 `json:"destination_mib,omitempty"`
	// CPUS is the CPU time of each kind of process during a move without a standby, in seconds.
	CPUS map[string]float64 `json:"cpu_s,omitempty"`
	// Parts divides the stop of a move by Bumpless.
	Parts migratorapi.StopParts `json:"parts,omitzero"`
}

func (m *Move) String() string {
	return fmt.Sprintf("running after %.3f s, first frame after %.3f s, stop %.0f ms, blackout %.0f ms",
		m.RunningS, m.FirstFrameS, m.StopMs, m.BlackoutMs)
}

// measureMoves moves the guest without a standby. Then its new server's disk wears out, which warms a standby, and
// fails, which evacuates the server.
func (z *Size) measureMoves(ctx context.Context, o options, dir string) error {
	s := newSite(ctx, o, z.MiB)
	s.guest.Settings.SvID = "" // multifd's guest gets no Sampled Values either
	if o.noDisk {
		s.removeDisk()
	}
	return s.run(o, dir, func() (err error) {
		if err := s.withOnlyInstance(fill); err != nil {
			return err
		}
		logf("the guest's memory is filled")
		if z.Cold, err = s.moveCold(); err != nil {
			return err
		}
		logf("without a standby: %v\n  CPU seconds: %v\n  stop: %+v", z.Cold, z.Cold.CPUS, z.Cold.Parts)
		if err := s.withOnlyInstance(checkFill); err != nil {
			return err
		}
		if z.Warm, err = s.evacuate(); err != nil {
			return err
		}
		logf("from a warm standby: %v\n  stop: %+v", z.Warm, z.Warm.Parts)
		return s.withOnlyInstance(checkFill)
	})
}

// withOnlyInstance waits until the site has settled and has one QEMU, and calls use with that QEMU.
func (s *site) withOnlyInstance(use func(qemu process, guestMiB int) error) error {
	var list []process
	err := s.await("the site to settle", func() error {
		if list = s.processes(isQEMU, servers...); len(list) != 1 {
			return fmt.Errorf("the guest has %d instances", len(list))
		}
		return s.settled()
	})
	if err != nil {
		return err
	}
	return use(list[0], s.guest.MemoryMiB)
}

func (s *site) moveCold() (*Move, error) {
	m, from := &Move{CPUS: map[string]float64{}}, s.at()
	before := cpuS(s.processes(isQEMU, from))
	// A reading scans all processes, so frequent readings would take CPU time from the move.
	stop := every(time.Second, func() {
		sources, destinations := s.processes(isMigrator(source), from), s.processes(isMigrator(destination), other(from))
		m.SourceMiB, m.DestinationMiB = max(m.SourceMiB, ownMiB(sources)), max(m.DestinationMiB, ownMiB(destinations))
		for name, used := range map[string]float64{
			"source's process": cpuS(sources), "source's QEMU": cpuS(s.processes(isQEMU, from)) - before,
			"destination's process": cpuS(destinations), "destination's QEMU": cpuS(s.processes(isQEMU, other(from))),
		} {
			m.CPUS[name] = max(m.CPUS[name], math.Round(10*used)/10)
		}
	})
	began := time.Now()
	id, err := s.move()
	if err == nil {
		_, _, err = s.outcome(id)
	}
	stop()
	if err != nil {
		return nil, err
	}
	return s.complete(m, id, from, began)
}

// warmUp makes the guest's server degraded, and waits for the standby.
func (s *site) warmUp() error {
	if err := s.WarnOfDisk(s.at(), testbed.DiskSpareLow); err != nil {
		return err
	}
	return s.await("a warm standby", s.warm)
}

func (s *site) evacuate() (*Move, error) {
	from, degraded := s.at(), time.Now()
	if err := s.warmUp(); err != nil {
		return nil, err
	}
	m := &Move{BeforeS: time.Since(degraded).Seconds()}
	logf("the standby is warm %.1f s after the disk's first warning", m.BeforeS)
	if err := sleep(s.ctx, 5*time.Second); err != nil { // a standby is usually older when it is needed
		return nil, err
	}
	m.SourceMiB = ownMiB(s.processes(isMigrator(source), from))
	m.DestinationMiB = ownMiB(s.processes(isMigrator(destination), other(from)))
	read, err := s.WarnOfDiskUntilRead(from, testbed.DiskReadOnly, patience)
	if err != nil {
		return nil, err
	}
	if err := s.awaitOn(other(from)); err != nil {
		return nil, err
	}
	if err := sleep(s.ctx, pair.Afterglow); err != nil {
		return nil, err
	}
	events, err := api.ListEvents.Call(s.ctx, s.Client(other(from)), api.EventsRequest{})
	if err != nil {
		return nil, err
	}
	id := ""
	for _, e := range events {
		if after := e.AtMs - read.UnixMilli(); after >= 0 {
			logf("  %4d ms  %s", after, e.Text)
		}
		if e.Kind == replicated.EventMoveBegun {
			id = e.Move
		}
	}
	return s.complete(m, id, from, read)
}

func (s *site) awaitOn(host string) error {
	return s.await("the guest to publish from "+host, func() error {
		if s.at() != host {
			return errors.New("it has not moved")
		}
		return nil
	})
}

// complete fills in the figures of a move, and returns an error if the move has broken a guarantee.
func (s *site) complete(m *Move, id, from string, began time.Time) (*Move, error) {
	end, result, err := s.outcome(id)
	if err != nil {
		return nil, err
	}
	if end.Outcome != string(plan.Moved) || result.StopMs == 0 {
		return nil, fmt.Errorf("move %s has ended as %q with the figures %s: %s", id, end.Outcome, end.Result, end.Reason)
	}
	if err := errors.Join(s.awaitOn(other(from)), s.await("the guest to check itself", s.verifies())); err != nil {
		return nil, err
	}
	last, first := handover(s.since(began), from)
	broken, blackout := s.violations(began)
	m.FirstFrameS, m.RunningS = first.Sub(began).Seconds(), last.Sub(began).Seconds()+result.StopMs/1000
	m.StopMs, m.BlackoutMs, m.Parts = result.StopMs, ms(blackout), result.Parts
	if len(broken) > 0 {
		return m, fmt.Errorf("move %s: %s", id, strings.Join(broken, "; "))
	}
	return m, nil
}

// handover returns the times of the guest's last frame from a host and of its first frame from another host. The
// frames must include both.
func handover(seen testbed.Sightings, from string) (last, first time.Time) {
	i := slices.IndexFunc(seen, func(x testbed.Sighting) bool { return x.Source != from })
	return seen[i-1].At, seen[i].At
}

// measureMultifd moves the same guest with QEMU's multifd and zstd. It has no disk, and the destination is prepared
// before the clock starts. Both favour multifd.
func (z *Size) measureMultifd(ctx context.Context, o options, dir string) (err error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	p, err := pair.New(dir, o.Binary)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Close()) }()
	if err := bootPair(ctx, o, p, z.MiB); err != nil {
		return err
	}
	preparing, from := time.Now(), p.At
	epoch, err := p.Start(ctx, pair.Other(from), true)
	if err != nil {
		return err
	}
	var began time.Time
	begin := func() error { began = time.Now(); return nil }
	r, err := p.MigrateNative(ctx, pair.MultifdZstd, epoch, o.budgetMs, patience, begin)
	if err != nil {
		return err
	}
	if r.Failure != "" {
		return fmt.Errorf("QEMU reports the status %s", r.Failure)
	}
	if err := p.Arrived(pair.Other(from), epoch); err != nil {
		return err
	}
	if corrupt, err := p.Verify(); err != nil || corrupt > 0 {
		return errors.Join(err, fmt.Errorf("the guest has found %d corrupt pages", corrupt))
	}
	_, first := handover(p.Observer.Between(p.Settings.GocbRef, began, time.Now()), from)
	z.Multifd = &Move{
		FirstFrameS: first.Sub(began).Seconds(), RunningS: r.Resume.Sub(began).Seconds(),
		StopMs: ms(r.Resume.Sub(r.Stop)), BlackoutMs: ms(p.Blackout(from, began, r.Resume)),
		BeforeS: began.Sub(preparing).Seconds(),
	}
	logf("multifd: %v", z.Multifd)
	return nil
}

// bootPair limits the link between two hosts without daemons, boots the guest, and fills its memory.
func bootPair(ctx context.Context, o options, p *pair.Pair, guestMiB int) error {
	for _, host := range pair.Hosts {
		if err := p.Bed.SetLink(host, testbed.LANA, linkBitsPerS); err != nil {
			return err
		}
	}
	settings := protection.Defaults()
	err := p.Boot(ctx, settings, func(string) vm.Spec {
		return vm.Spec{
			Guest: config.Guest{
				Name:      pair.Guest,
				MemoryMiB: guestMiB,
				VCPUs:     1,
				Machine:   "pc-q35-10.0",
				CPU:       "max",
				Kernel:    filepath.Join(o.Cache, "guest-vmlinuz"),
				Initrd:    filepath.Join(o.Cache, "guest-initrd"),
				Cmdline:   bootLine + " " + settings.CommandLine(),
			},
			Accel: "tcg",
			Ports: []vm.Port{{MAC: "52:54:00:00:00:01", Bridge: testbed.BusBridge}},
		}
	})
	if err != nil {
		return err
	}
	pid, err := p.PID(p.At, p.Epoch)
	if err != nil {
		return err
	}
	return fill(process{pid: pid}, guestMiB)
}
