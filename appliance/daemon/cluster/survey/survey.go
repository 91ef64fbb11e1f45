// Package survey collects the site's evidence about a host that a fence device or an operator reports to be off. It
// asks every other host whether it reaches that host or receives frames of its guests. Package agent evaluates the
// answers.
package survey

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/lan"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
)

// Deps are the dependencies of a Service.
type Deps struct {
	Loop   *loop.Loop
	Config *config.Live
	Self   string // name of this host
	// Identity returns the identity of this machine.
	Identity func() api.MachineIdentity
	// Others returns the names of the other hosts, and Peer a connection to one of them.
	Others func() []string
	Peer   func(host string) api.Conn
	// LastFrames returns agent.Signs.Frames and agent.Signs.Unsure for the given guests.
	LastFrames func(guests []string) (frames map[string]agent.LastFrame, unsure bool)
}

// Service takes surveys, and answers the surveys of other hosts.
type Service struct{ Deps }

// New returns a Service. It panics if a dependency is missing.
func New(d Deps) *Service { return &Service{service.Require(d)} }

// Register adds to mux the handlers that other hosts call during a survey.
func (s *Service) Register(mux *api.Mux) {
	api.Handle(mux, api.PeerSigns, api.IgnoreCaller(func(ctx context.Context, r api.SignsRequest) (agent.Signs, error) {
		return s.signs(ctx, r), nil
	}))
	api.Handle(mux, api.PeerIdentify, api.IgnoreCaller(func(context.Context, api.Nothing) (api.MachineIdentity, error) {
		return s.Identity(), nil
	}))
}

// Take asks this host and all other hosts that are awake for signs of life of the given host. A host that does not
// answer within half a lease is missing from the result.
func (s *Service) Take(ctx context.Context, host string) agent.Survey {
	ctx, cancel := context.WithTimeout(ctx, config.Ms(s.Config.Current().Timing.LeaseMs)/2)
	defer cancel()
	a := s.Loop.Snapshot()
	request := api.SignsRequest{Host: host, Guests: a.GuestsOn(host)}
	survey := agent.Survey{}
	var mu sync.Mutex
	add := func(name string, signs agent.Signs) {
		mu.Lock()
		defer mu.Unlock()
		survey[name] = signs
	}
	var asking sync.WaitGroup
	for _, name := range s.Others() {
		h := a.State().Hosts[name]
		if name == host || h.Service == plan.Removed || h.Sleep == plan.Asleep {
			continue
		}
		asking.Go(func() {
			if signs, err := api.PeerSigns.Call(ctx, s.Peer(name), request); err == nil {
				add(name, signs)
			}
		})
	}
	add(s.Self, s.signs(ctx, request))
	asking.Wait()
	return survey
}

// Identify asks the host's daemon for the identity of its machine.
func (s *Service) Identify(ctx context.Context, host string) (api.MachineIdentity, error) {
	if host == s.Self {
		return s.Identity(), nil
	}
	return api.PeerIdentify.Call(ctx, s.Peer(host), api.Nothing{})
}

func (s *Service) signs(ctx context.Context, r api.SignsRequest) (signs agent.Signs) {
	began := time.Now()
	signs = s.probe(ctx, r.Host)
	took := time.Since(began)
	signs.Frames, signs.Unsure = s.LastFrames(r.Guests)
	for guest, f := range signs.Frames {
		f.During = f.Age < took
		signs.Frames[guest] = f
	}
	for _, c := range s.Loop.Summary().Instances {
		if c.Status == agent.Running && slices.Contains(r.Guests, c.Guest) {
			signs.Runs = append(signs.Runs, c.Guest)
		}
	}
	return signs
}

// minProbeTime is how long a probe waits for a response. Each failover by a fence device takes this much longer. A
// kernel answers a connection request within a millisecond, even if its CPUs are busy.
const minProbeTime = 200 * time.Millisecond

// probe reports whether the host responds, and which machine does. It also connects to the host's ports on every
// LAN, because the guests of a host keep running while its daemon hangs or one of its ports is blocked.
func (s *Service) probe(ctx context.Context, host string) agent.Signs {
	site := s.Config.Current()
	ctx, cancel := context.WithTimeout(ctx, max(minProbeTime, config.Ms(site.Timing.ElectionMs)/4))
	defer cancel()
	h, _ := site.Host(host) // an unknown host has no address
	var connected atomic.Pointer[string]
	var dialing sync.WaitGroup
	for _, port := range []int{config.RaftPort, h.APIPort} {
		for _, address := range lan.WithPort(h.ControlAddresses(), port) {
			dialing.Go(func() {
				if responds(ctx, address) {
					connected.Store(&address)
				}
			})
		}
	}
	id, err := s.Identify(ctx, host)
	if err == nil {
		cancel()
	}
	dialing.Wait()
	signs := agent.Signs{Machine: id.Machine, Reached: err == nil}
	if address := connected.Load(); address != nil {
		signs.Reached = true
		signs.Address, _, _ = net.SplitHostPort(*address) // lan.WithPort has joined the two
	}
	return signs
}

// responds reports whether a kernel accepts or refuses a connection to the address.
func responds(ctx context.Context, address string) bool {
	conn, err := lan.Dial(ctx, address)
	if err == nil {
		conn.Close()
	}
	return err == nil || errors.Is(err, syscall.ECONNREFUSED)
}
