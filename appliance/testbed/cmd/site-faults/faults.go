package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/testbed"
)

// fault is a failure to inject into the site. Its function do injects the failure, removes it again, and returns which
// interruptions of guests the failure was allowed to cause.
type fault struct {
	name string
	do   func(s *site, r *rand.Rand) (impact, error)
}

// impact describes which interruptions a fault is allowed to cause.
type impact struct {
	// poweredOff lists the hosts that lost power. Their guests may stop, but must come back.
	poweredOff []string
	// isolated lists the hosts that had no quorum for longer than a lease. Their guests may stop and must come back,
	// unless they are configured to keep running in isolation.
	isolated []string
	// busOutage is how long running guests may be cut off from the station bus.
	busOutage time.Duration
}

var faults = []fault{
	{"power cut of a server", func(s *site, r *rand.Rand) (impact, error) {
		h := s.server(r)
		return impact{poweredOff: []string{h}}, s.powerCut(h, between(r, 3*time.Second, 20*time.Second))
	}},
	{"power cut of the witness", func(s *site, r *rand.Rand) (impact, error) {
		return impact{}, s.powerCut(testbed.WitnessHost, between(r, time.Second, 15*time.Second))
	}},
	{"daemon dies", func(s *site, r *rand.Rand) (impact, error) { return impact{}, s.restart(s.any(r), nil) }},
	{"daemons restarted one after the other", func(s *site, r *rand.Rand) (impact, error) {
		var errs []error
		for _, h := range hosts {
			errs = append(errs, s.restart(h, nil))
			time.Sleep(2 * time.Second)
		}
		return impact{}, errors.Join(errs...)
	}},
	{"daemon hangs", func(s *site, r *rand.Rand) (impact, error) {
		h, d := s.any(r), between(r, 500*time.Millisecond, 3*time.Second)
		return impact{}, s.shell(h, fmt.Sprintf("p=$(pgrep -f 'run --host-fil[e]'); kill -STOP $p; sleep %.2f; "+
			"kill -CONT $p", d.Seconds()))
	}},
	{"the watchdog's holder dies or hangs", func(s *site, r *rand.Rand) (impact, error) {
		return impact{}, s.shell(s.server(r), "kill -"+[]string{"KILL", "STOP"}[r.IntN(2)]+" $(pgrep watchdog-holder)")
	}},
	{"a daemon stays down", func(s *site, r *rand.Rand) (impact, error) {
		h, d := s.server(r), between(r, 8*time.Second, 20*time.Second)
		return impact{isolated: []string{h}}, s.restart(h, func() error { time.Sleep(d); return nil })
	}},
	{"both switches restart quickly", func(s *site, r *rand.Rand) (impact, error) {
		return impact{}, s.stall(hosts, both, between(r, 500*time.Millisecond, 2500*time.Millisecond))
	}},
	{"both switches are down", func(s *site, r *rand.Rand) (impact, error) {
		return impact{isolated: hosts}, s.stall(hosts, both, between(r, 8*time.Second, 20*time.Second))
	}},
	{"a server is cut off", func(s *site, r *rand.Rand) (impact, error) {
		h := s.server(r)
		return impact{isolated: []string{h}}, s.stall([]string{h}, both, between(r, 6*time.Second, 20*time.Second))
	}},
	{"one switch is down", func(s *site, r *rand.Rand) (impact, error) {
		return impact{}, s.stall(hosts, []string{lan(r)}, between(r, 5*time.Second, 15*time.Second))
	}},
	{"one cable flaps", func(s *site, r *rand.Rand) (impact, error) {
		h, l := s.any(r), lan(r)
		for range 8 {
			if err := s.stall([]string{h}, []string{l}, between(r, 300*time.Millisecond, 2*time.Second)); err != nil {
				return impact{}, err
			}
			time.Sleep(between(r, 100*time.Millisecond, time.Second))
		}
		return impact{}, nil
	}},
	{"a drill takes a server's LANs down", func(s *site, r *rand.Rand) (impact, error) {
		return impact{}, s.drillLinks(s.server(r))
	}},
	{"crossed cuts", func(s *site, r *rand.Rand) (impact, error) {
		p := r.Perm(len(hosts))
		return impact{}, s.dropOneWay(between(r, 5*time.Second, 15*time.Second),
			link{hosts[p[0]], hosts[p[1]], testbed.LANA}, link{hosts[p[1]], hosts[p[0]], testbed.LANA},
			link{hosts[p[1]], hosts[p[2]], testbed.LANB}, link{hosts[p[2]], hosts[p[1]], testbed.LANB})
	}},
	{"one-way links", func(s *site, r *rand.Rand) (impact, error) {
		p := r.Perm(len(hosts))
		return impact{}, s.dropOneWay(between(r, 5*time.Second, 15*time.Second),
			link{hosts[p[0]], hosts[p[1]], testbed.LANA}, link{hosts[p[1]], hosts[p[0]], testbed.LANB})
	}},
	{"a LAN loses 30 % of the frames", func(s *site, r *rand.Rand) (impact, error) {
		stop, err := s.Bed.Lossy(s.any(r), lan(r), 30)
		if err != nil {
			return impact{}, err
		}
		time.Sleep(between(r, 5*time.Second, 12*time.Second))
		return impact{}, stop()
	}},
	{"both LANs lose 30 % of the packets", func(s *site, r *rand.Rand) (impact, error) {
		var errs []error
		for _, h := range hosts {
			errs = append(errs, s.shell(h, "nft 'add table ip loss; "+
				"add chain ip loss in { type filter hook input priority 0; }; "+
				"add rule ip loss in iifname != lo numgen random mod 100 < 30 drop'"))
		}
		time.Sleep(between(r, 8*time.Second, 15*time.Second))
		for _, h := range hosts {
			errs = append(errs, s.shell(h, "nft delete table ip loss"))
		}
		return impact{}, errors.Join(errs...)
	}},
	{"both cables of a host flap every 300 ms", func(s *site, r *rand.Rand) (impact, error) {
		h, interrupt := s.any(r), []func(host, lan string) error{s.Bed.Stall, s.Bed.Cut}[r.IntN(2)]
		var errs []error
		for range 10 + r.IntN(10) {
			errs = append(errs, s.interrupt(interrupt, []string{h}, both, 300*time.Millisecond))
			time.Sleep(300 * time.Millisecond)
		}
		return impact{}, errors.Join(errs...)
	}},
	{"both switches are down for 3.5 s, three times", func(s *site, r *rand.Rand) (impact, error) {
		var errs []error
		for range 3 {
			errs = append(errs, s.stall(hosts, both, 3500*time.Millisecond))
			time.Sleep(between(r, 2*time.Second, 3*time.Second))
		}
		return impact{}, errors.Join(errs...)
	}},
	{"a cut-off server is wrongly confirmed off", func(s *site, r *rand.Rand) (impact, error) {
		h := s.server(r)
		ctx, cancel := context.WithTimeout(context.Background(), between(r, 8*time.Second, 12*time.Second))
		defer cancel()
		var operator sync.WaitGroup
		operator.Go(func() {
			for clock.Pause(ctx, 500*time.Millisecond) {
				// The refusal is expected. If it is missing, the observer sees two instances.
				_, _ = api.ConfirmOff.Call(ctx, s.Client(testbed.WitnessHost), api.HostRequest{Host: h})
			}
		})
		defer operator.Wait()
		end, _ := ctx.Deadline()
		return impact{isolated: []string{h}}, s.stall([]string{h}, both, time.Until(end))
	}},
	{"a LAN is missing when the daemon starts", func(s *site, r *rand.Rand) (impact, error) {
		h, l := s.any(r), lan(r)
		address := s.address(h, l)
		err := s.restart(h, func() error { return s.shell(h, fmt.Sprintf("ip addr del %s/24 dev %s", address, l)) })
		time.Sleep(between(r, 2*time.Second, 8*time.Second))
		return impact{}, errors.Join(err, s.shell(h, fmt.Sprintf("ip addr add %s/24 dev %s", address, l)))
	}},
	{"a host loses its Raft log", func(s *site, r *rand.Rand) (impact, error) {
		h := s.any(r)
		return impact{}, s.restart(h, func() error { return s.shell(h, "rm -rf "+testbed.DiskDir+"/state") })
	}},
	{"a Raft log is damaged", func(s *site, r *rand.Rand) (impact, error) {
		h := s.any(r)
		return impact{}, s.restart(h, func() error {
			return s.shell(h, fmt.Sprintf("dd if=/dev/urandom of=%s/state/raft/raft.db bs=4k count=%d conv=notrunc "+
				"2>/dev/null", testbed.DiskDir, 1+r.IntN(8)))
		})
	}},
	{"the disk of a Raft log rejects writes", func(s *site, r *rand.Rand) (impact, error) {
		h := s.any(r)
		const limit = "prlimit --fsize=%s: --pid $(pgrep -f 'run --host-fil[e]')"
		err := s.shell(h, fmt.Sprintf(limit, "0"))
		time.Sleep(between(r, 3*time.Second, 15*time.Second))
		return impact{}, errors.Join(err, s.shell(h, fmt.Sprintf(limit, "unlimited")))
	}},
	{"the station bus's bridge is recreated", func(s *site, r *rand.Rand) (impact, error) {
		return impact{busOutage: 3 * time.Second}, s.shell(s.server(r), strings.ReplaceAll(
			"ip link del BR; ip link add BR type bridge stp_state 0 mcast_snooping 0 forward_delay 0; "+
				"ip link set bus0 master BR up; ip link set BR up", "BR", testbed.BusBridge))
	}},
}

// pick returns the fault with the given name, or all faults if no name is given.
func pick(only string) ([]fault, error) {
	if only == "" {
		return faults, nil
	}
	var names []string
	for _, f := range faults {
		if f.name == only {
			return []fault{f}, nil
		}
		names = append(names, f.name)
	}
	return nil, fmt.Errorf("-only %q: want one of %q", only, names)
}

var both = []string{testbed.LANA, testbed.LANB}

func lan(r *rand.Rand) string { return both[r.IntN(len(both))] }

func between(r *rand.Rand, from, to time.Duration) time.Duration {
	return from + time.Duration(r.Int64N(int64(to-from)))
}

func (s *site) any(r *rand.Rand) string    { return hosts[r.IntN(len(hosts))] }
func (s *site) server(r *rand.Rand) string { return hosts[r.IntN(len(hosts)-1)] }

func (s *site) powerCut(host string, off time.Duration) error {
	if err := s.Bed.PowerCut(host); err != nil {
		return err
	}
	time.Sleep(off)
	return s.PowerOn(host)
}

// restart kills the host's daemon, calls between if it is not nil, and starts a new daemon after 0.1 s, as systemd
// would.
func (s *site) restart(host string, between func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	err := s.Bed.Host(host).KillDaemon(ctx)
	if between != nil {
		err = errors.Join(err, between())
	}
	time.Sleep(100 * time.Millisecond)
	return errors.Join(err, s.StartDaemon(host))
}

func (s *site) shell(host, script string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err := s.Bed.Host(host).Exec(ctx, "sh", "-ec", script)
	return err
}

func (s *site) stall(hosts, lans []string, d time.Duration) error {
	return s.interrupt(s.Bed.Stall, hosts, lans, d)
}

// interrupt breaks the hosts' links to the LANs in the given way. Each link is down for the duration d.
func (s *site) interrupt(how func(host, lan string) error, hosts, lans []string, d time.Duration) error {
	var errs []error
	each := func(do func(host, lan string) error) {
		for _, h := range hosts {
			for _, l := range lans {
				errs = append(errs, do(h, l))
			}
		}
	}
	end := time.Now().Add(d)
	each(how)
	time.Sleep(time.Until(end))
	each(s.Bed.Heal)
	return errors.Join(errs...)
}

// link is one direction of the path between two hosts over one LAN.
type link struct{ from, to, lan string }

func (s *site) dropOneWay(d time.Duration, links ...link) error {
	var errs []error
	for _, l := range links {
		errs = append(errs, s.Bed.DropOneWay(l.from, l.to, l.lan))
	}
	time.Sleep(d)
	for _, l := range links {
		errs = append(errs, s.Bed.HealOneWay(l.from, l.to, l.lan))
	}
	return errors.Join(errs...)
}

// drillLinks runs a link drill, in which the site disables each LAN of the server in turn.
func (s *site) drillLinks(host string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	drill := api.DrillRequest{Kind: "link", Target: host, Reason: "site-faults"}
	return api.RunDrill.Call(ctx, s.Client(host), drill, func(api.Progress) {})
}
