package disks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/storage/diskimage"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Deps are the dependencies of a Service.
type Deps struct {
	Log        *slog.Logger
	Self       string
	Config     *config.Live
	Loop       *loop.Loop
	Cluster    *cluster.Member
	Hypervisor vm.Hypervisor
	Alarms     *alarm.Registry
	Images     *diskimage.Service
	// Release stops all replication into this host's replicas of the guest's disks.
	Release func(ctx context.Context, guest string) error
	// Propose proposes a Raft command in this host's name. key identifies the proposal while it is in flight.
	Propose func(ctx context.Context, key string, c replicated.Command)
}

// Service checks and marks the images on this host.
type Service struct {
	Deps
	guests sync.Map // guest name -> *sync.Mutex, so that one guest's storage never blocks another guest
}

// New returns a Service. It panics if a dependency is missing.
func New(d Deps) *Service { return &Service{Deps: service.Require(d)} }

// Register adds the handlers of guests' disks to mux.
func (s *Service) Register(mux *api.Mux) {
	api.Handle(mux, api.ListDisks, api.IgnoreCaller(s.list))
	api.Handle(mux, api.DeleteDisk, s.delete)
	api.Handle(mux, api.PeerDeleteDisk, s.deleteHere)
	api.Handle(mux, api.PeerAdoptDisks, s.adoptHere)
	api.Handle(mux, api.PeerProbeDisks, func(
		ctx context.Context, by api.Caller, r api.ProbeRequest,
	) (api.Nothing, error) {
		if by.Role == api.WitnessRole && len(r.Mark) > 0 { // a witness probes only before a move
			return api.Nothing{}, cluster.Refusal(replicated.OnlyServers(by.Name))
		}
		return s.probeFromHere(ctx, r)
	})
	api.Handle(mux, api.PeerFindDisks, api.IgnoreCaller(s.find))
}

// lock serializes the work on one guest's images.
func (s *Service) lock(guest string) (unlock func()) {
	v, _ := s.guests.LoadOrStore(guest, &sync.Mutex{})
	mu := v.(*sync.Mutex)
	mu.Lock()
	return mu.Unlock
}

func (s *Service) store() diskmark.Store { return diskmark.In(s.Config.Current().Site) }

func (s *Service) want(g replicated.Guest) diskmark.Want {
	return diskmark.Want{Site: s.Config.Current().Site.Site, Host: s.Self, Guest: g}
}

// localImages returns the images of the guest's local disks.
func (s *Service) localImages(spec vm.Spec) (list []diskmark.Image) {
	for _, d := range spec.Disks {
		if d.Local {
			list = append(list, s.store().Image(d))
		}
	}
	return list
}

// sharedFiles returns the paths of the guest's shared disks that exist on this host as image files.
func sharedFiles(spec vm.Spec) (paths []string) {
	for _, d := range spec.Disks {
		if d.Local || d.ReadOnly || d.Ceph != nil {
			continue
		}
		if device, err := vm.IsDevice(d.Path); err == nil && !device {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

// peerTimeout is the timeout for another host's answer about its images.
const peerTimeout = 5 * time.Second

func (s *Service) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, s.Config.Current().Timing.PeerTimeout(peerTimeout))
}

// Open checks the guest's disks before an instance starts, and marks them as in use. claim is the host's claim for a
// start without a quorum, and otherwise nil. Call done when the hypervisor has started the instance, or has failed to.
// The error is a *replicated.DiskFault if a local image is not the current one.
func (s *Service) Open(ctx context.Context, spec vm.Spec, claim *agent.Claim, incoming bool) (done func(), err error) {
	guest := spec.Name
	g := s.Loop.State().Guests[guest]
	if claim != nil {
		g = replicated.Guest{Disks: claim.Disks}
	}
	g.Name = guest
	if incoming && g.RunsWithLocalDisk() && (g.Replica.Host != s.Self || !g.Replica.InSync) {
		return nil, fmt.Errorf("the replica of the guest's disks on host %s is no longer in sync", s.Self)
	}
	if !incoming { // the replica receives the guest's writes until the switchover of a move
		if err := s.Release(ctx, guest); err != nil {
			return nil, err
		}
	}
	releases := []func(){s.lock(guest)}
	done = func() {
		for _, release := range slices.Backward(releases) {
			release()
		}
	}
	if err = s.checkReadable(ctx, spec); err == nil {
		err = s.checkShared(ctx, spec, !incoming && g.StartCause == plan.CauseFirstStart)
	}
	for _, image := range s.localImages(spec) {
		var release func()
		switch {
		case err != nil:
		case incoming:
			if fault, _ := faultOf(s.want(g), []diskmark.Finding{image.Inspect()}); fault != nil {
				err = fault
			}
		default:
			release, err = image.Open(s.want(g))
		}
		if release != nil {
			releases = append(releases, release)
		}
	}
	// Without a quorum, the fault reaches neither the cluster state nor the periodic check.
	if fault := (*replicated.DiskFault)(nil); claim != nil && errors.As(err, &fault) {
		s.raise(guest, s.faulty(guest, fault))
	} else if claim != nil {
		s.raise(guest)
	}
	if err != nil {
		done()
		return nil, err
	}
	return done, nil
}

// raise replaces the alarms about one guest's images.
func (s *Service) raise(guest string, alarms ...api.Alarm) {
	s.Alarms.Set("disks of guest "+guest, alarms...)
}

func (s *Service) unusable(guest, path, text string) api.Alarm {
	return api.NewAlarm(api.AlarmDiskUnusable, api.Subject{Host: s.Self, Guest: guest, Component: path},
		fmt.Sprintf("guest %s cannot start on host %s: %s", guest, s.Self, text))
}

func (s *Service) faulty(guest string, f *replicated.DiskFault) api.Alarm {
	return s.unusable(guest, f.Path, f.Error()+"; "+f.Remedy(guest))
}
