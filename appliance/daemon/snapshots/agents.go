package snapshots

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu/qga"
	"bumpless/ha/agent"
)

const (
	// bootWait is how long an agent may take to answer first: that of a guest that boots.
	bootWait  = 3 * time.Minute
	bootPause = 5 * time.Second
	// late: a guest's clock that is wrong by less is left alone. Each move stops it for longer.
	late = 5 * time.Millisecond
)

// Run looks after each copy with an agent once, as soon as this daemon knows that it runs: its
// file systems may have been left frozen, and its clock is late after a move.
func (s *Service) Run(ctx context.Context) error {
	seen := map[string]uint64{}
	ticker := time.NewTicker(time.Second / 2)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return s.tasks.Run(ctx)
		case <-ticker.C:
		}
		for _, c := range s.Copies() {
			if spec, _ := s.Hypervisor.Spec(c.Guest); spec.Agent && c.Status == agent.Running && seen[c.Guest] != c.Epoch {
				seen[c.Guest] = c.Epoch
				s.tasks.Go(func(ctx context.Context) { s.look(ctx, c.Guest, c.Epoch) })
			}
		}
	}
}

func (s *Service) look(ctx context.Context, guest string, epoch uint64) {
	for end := time.Now().Add(bootWait); time.Now().Before(end) && ctx.Err() == nil && s.runs(guest, epoch); clock.Pause(ctx, bootPause) {
		trying, cancel := context.WithTimeout(ctx, thawWait)
		a, err := qga.Dial(trying, s.Hypervisor.AgentSocket(guest, epoch))
		if err == nil {
			err = s.tend(trying, a, guest, epoch)
			a.Close()
		}
		cancel()
		if err == nil {
			return
		}
	}
}

func (s *Service) tend(ctx context.Context, a *qga.Client, guest string, epoch uint64) error {
	frozen, err := isFrozen(ctx, a)
	if frozen && !s.isHeld(guest) {
		s.Log.Warn("the guest's file systems were left frozen", "guest", guest)
		err = thawed(ctx, a)
	}
	if err != nil || !s.arrived(guest, epoch) {
		return err
	}
	if !s.ClockIsRight() {
		s.Log.Warn("the guest's clock is late by the stop of its move: this host's is not synchronised, and cannot set it", "guest", guest)
		return nil
	}
	offset, uncertain, err := a.Offset(ctx)
	if err != nil || offset.Abs() < late+uncertain {
		return err
	}
	s.Log.Info("set the guest's clock after its move", "guest", guest, "was_off_by", offset)
	return a.SetClock(ctx)
}

// arrived: the copy came by a move.
func (s *Service) arrived(guest string, epoch uint64) bool {
	copies, err := s.Hypervisor.Find()
	i := slices.IndexFunc(copies, func(c vm.Instance) bool { return c.Guest == guest && c.Epoch == epoch })
	return err == nil && i >= 0 && copies[i].Arrived
}

// ClockIsRight tells whether this host's clock is synchronised (adjtimex(2)).
func ClockIsRight() bool {
	var t unix.Timex
	state, err := unix.Adjtimex(&t) // reads only: no mode is set
	return err == nil && state != unix.TIME_ERROR && t.Status&unix.STA_UNSYNC == 0
}
