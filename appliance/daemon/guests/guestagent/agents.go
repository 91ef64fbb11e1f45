// Package guestagent uses the QEMU guest agents of this host's guests.
//
// It freezes a guest's file systems for the instant of a backup. If the daemon exits or the guest moves while they are
// frozen, the next daemon that finds the guest thaws them. That daemon also corrects the clock of a guest that arrived
// by a move, which is behind by the length of the blackout.
package guestagent

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu/qga"
	"bumpless/ha/agent"
)

const (
	// bootTimeout is how long to wait for a guest agent's first response, since the guest may be booting.
	bootTimeout    = 3 * time.Minute
	bootRetryDelay = 5 * time.Second
	// minClockError is the smallest clock error that is corrected. Every move stops a guest for longer than this.
	minClockError = 5 * time.Millisecond
)

// Hypervisor is the part of this host's hypervisor that a Service uses.
type Hypervisor interface {
	Spec(guest string) (vm.Spec, bool)
	AgentSocket(guest string, epoch uint64) string
	Find() ([]vm.Instance, error)
}

// Deps are the dependencies of a Service.
type Deps struct {
	Log        *slog.Logger
	Hypervisor Hypervisor
	Instances  func() []agent.Observed // returns the instances on this host
	// ClockIsRight reports whether this host's clock is synchronised.
	ClockIsRight func() bool
}

// Service sends commands to the guest agents.
type Service struct {
	Deps

	freezing sync.Map // has the name of each guest for which WithFrozenFS runs
	tasks    service.Tasks
}

// New returns a Service. It panics if a dependency is missing.
func New(d Deps) *Service { return &Service{Deps: service.Require(d)} }

// Run checks each running instance that has a guest agent once, until ctx ends. It thaws file systems that were left
// frozen, and corrects the guest's clock after a move.
func (s *Service) Run(ctx context.Context) error {
	seen := map[string]uint64{}
	for clock.Tick(ctx, time.Second/2) {
		for _, c := range s.Instances() {
			if spec, _ := s.Hypervisor.Spec(c.Guest); spec.Agent && c.Status == agent.Running &&
				seen[c.Guest] != c.Epoch {
				seen[c.Guest] = c.Epoch
				s.tasks.Go(func(ctx context.Context) { s.checkAgent(ctx, c.Guest, c.Epoch) })
			}
		}
	}
	return s.tasks.Run(ctx)
}

func (s *Service) checkAgent(ctx context.Context, guest string, epoch uint64) {
	for end := time.Now().Add(bootTimeout); time.Now().Before(end) && ctx.Err() == nil &&
		s.runs(guest, epoch); clock.Pause(ctx, bootRetryDelay) {
		trying, cancel := context.WithTimeout(ctx, thawTimeout)
		a, err := qga.Dial(trying, s.Hypervisor.AgentSocket(guest, epoch))
		if err == nil {
			err = s.thawAndSetClock(trying, a, guest, epoch)
			a.Close()
		}
		cancel()
		if err == nil {
			return
		}
	}
}

func (s *Service) thawAndSetClock(ctx context.Context, a *qga.Client, guest string, epoch uint64) error {
	frozen, err := isFrozen(ctx, a)
	if _, wanted := s.freezing.Load(guest); frozen && !wanted {
		s.Log.Warn("the guest's file systems were left frozen; thawing them", "guest", guest)
		err = thawOnce(ctx, a)
	}
	if err != nil || !s.arrived(guest, epoch) {
		return err
	}
	if !s.ClockIsRight() {
		s.Log.Warn("the guest's clock is behind after its move, and cannot be corrected because this host's clock is "+
			"not synchronised", "guest", guest)
		return nil
	}
	offset, uncertain, err := a.Offset(ctx)
	if err != nil || offset.Abs() < minClockError+uncertain {
		return err
	}
	s.Log.Info("set the guest's clock after its move", "guest", guest, "was_off_by", offset)
	return a.SetClock(ctx)
}

// arrived reports whether the instance came to this host through a move.
func (s *Service) arrived(guest string, epoch uint64) bool {
	found, err := s.Hypervisor.Find()
	i := slices.IndexFunc(found, func(c vm.Instance) bool { return c.Guest == guest && c.Epoch == epoch })
	return err == nil && i >= 0 && found[i].Arrived
}

func (s *Service) runs(guest string, epoch uint64) bool {
	return slices.ContainsFunc(s.Instances(), func(c agent.Observed) bool {
		return c.Guest == guest && c.Epoch == epoch && c.Status == agent.Running
	})
}
