package main

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/testbed/pair"
	"bumpless/migrate/migratorapi"
)

// onBothLANs applies the fault harm to the destination's links to LAN A and LAN B, and arranges for heal to remove it
// after the move.
func (s *switchover) onBothLANs(harm, heal func(host, lan string) error) error {
	var errs []error
	for _, lan := range lans {
		s.heal = append(s.heal, func() error { return heal(s.to, lan) })
		errs = append(errs, harm(s.to, lan))
	}
	return errors.Join(errs...)
}

func (s *switchover) stallLink() error { return s.onBothLANs(s.h.Bed.Stall, s.h.Bed.Heal) }

func (s *switchover) cutLink() error { return s.onBothLANs(s.h.Bed.Cut, s.h.Bed.Heal) }

// slowLink reduces the bandwidth of both links to a tenth.
func (s *switchover) slowLink() error {
	rate := func(bitsPerS int64) func(host, lan string) error {
		return func(host, lan string) error { return s.h.Bed.SetLink(host, lan, bitsPerS) }
	}
	return s.onBothLANs(rate(linkBitsPerS/10), rate(linkBitsPerS))
}

func (s *switchover) resetConnections() error {
	var errs []error
	for _, r := range s.relays {
		errs = append(errs, r.reset())
	}
	return errors.Join(errs...)
}

// connectionDelay is the delay that the test adds to one of the two migration connections.
const connectionDelay = 40 * time.Millisecond

// delayOneConnection delays one of the two connections, so that frames arrive out of sequence. It alternates between
// connection 0, which carries the control frames, and connection 1.
func (s *switchover) delayOneConnection() error {
	s.relays[s.row.N/2%len(s.relays)].forward.delay.Store(int64(connectionDelay))
	return nil
}

func (s *switchover) dropForward() error {
	for _, r := range s.relays {
		r.forward.drop.Store(true)
	}
	return nil
}

func (s *switchover) dropBackward() error {
	for _, r := range s.relays {
		r.backward.drop.Store(true)
	}
	return nil
}

func (s *switchover) killDestination() error {
	return s.signalInstance(unix.SIGKILL)
}

func (s *switchover) signalInstance(signal unix.Signal) error {
	pid, err := s.h.PID(s.to, s.incoming)
	if err != nil {
		return err
	}
	return unix.Kill(pid, signal)
}

func (s *switchover) killSourceMigrator() error { return s.source.Cmd.Process.Kill() }

func (s *switchover) killDestinationMigrator() error { return s.destination.Cmd.Process.Kill() }

func (s *switchover) freezeSourceMigrator() error { return s.freeze(s.source) }

func (s *switchover) freezeDestinationMigrator() error { return s.freeze(s.destination) }

// freeze stops a migrator process with SIGSTOP. This simulates a debugger or a machine that is out of memory.
func (s *switchover) freeze(g *pair.Migrator) error {
	s.heal = append(s.heal, func() error {
		select {
		case <-g.Done:
			return nil
		default:
			return g.Cmd.Process.Signal(unix.SIGCONT)
		}
	})
	return g.Cmd.Process.Signal(unix.SIGSTOP)
}

// exhaustMemory makes allocations fail in the destination migrator, and in the destination QEMU until it has loaded the
// guest. It sets RLIMIT_DATA (setrlimit(2)). RLIMIT_AS would not work, because Go and glibc reserve address space
// early.
//
// Other memory shortages are covered elsewhere. The faults destination-qemu-killed and destination-migrator-killed
// simulate the OOM killer, and appliance/vm refuses a move to a host with too little memory. Running out of memory once
// the guest runs at the destination is a host failure, not a move failure: a QEMU that was limited at READY ran the
// guest and then aborted.
func (s *switchover) exhaustMemory() error {
	err := limitMemory(s.destination.Cmd.Process.Pid, almostNothing)
	if p := s.trial.phase; p == migratorapi.AtReady || p == migratorapi.Committed {
		return err
	}
	pid, perr := s.h.PID(s.to, s.incoming)
	if err = errors.Join(err, perr); err != nil {
		return err
	}
	s.loaded = func() { _ = limitMemory(pid, unix.RLIM_INFINITY) } // QEMU may already have died from the limit
	return limitMemory(pid, almostNothing)
}

// almostNothing is a tiny memory limit in bytes. Linux treats 0 as no limit (mm/mmap.c, may_expand_vm).
const almostNothing = 4096

func limitMemory(pid int, bytes uint64) error {
	limit := unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}
	if err := unix.Prlimit(pid, unix.RLIMIT_DATA, &limit, nil); err != nil {
		return fmt.Errorf("limit the memory of process %d: %w", pid, err)
	}
	return nil
}

// takeDisk simulates a third program that locks the disk image after the source has released it and before the
// destination locks it with `cont`. The lock is released before the source resumes, because the source could not run
// otherwise.
func (s *switchover) takeDisk() error {
	f, err := takeLock(s.h.disk)
	if err != nil {
		return err
	}
	s.unlockDisk = func() { f.Close() } // safe to call twice
	return nil
}
