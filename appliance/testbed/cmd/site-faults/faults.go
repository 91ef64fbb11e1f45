package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
)

// fault happens and ends within do. What it may cost is said by the hosts that it hits.
type fault struct {
	name string
	do   func(s *site, r *rand.Rand) (cost, error)
}

// cost names hosts by what a fault took from them.
type cost struct {
	// dark hosts lost their power: each of their guests may stop, and comes back.
	dark []string
	// cut hosts reached no quorum for longer than a lease lasts: a guest that is not to
	// run on in isolation may stop, and comes back.
	cut []string
	// mute: the station bus did not hear the host's guests for that long. They ran on.
	mute time.Duration
}

var faults = []fault{
	{"power cut of a server", func(s *site, r *rand.Rand) (cost, error) {
		h := s.server(r)
		return cost{dark: []string{h}}, s.powerCut(h, between(r, 3*time.Second, 20*time.Second))
	}},
	{"power cut of the witness", func(s *site, r *rand.Rand) (cost, error) {
		return cost{}, s.powerCut(testbed.WitnessHost, between(r, time.Second, 15*time.Second))
	}},
	{"daemon dies", func(s *site, r *rand.Rand) (cost, error) { return cost{}, s.restart(s.any(r), nil) }},
	{"daemons restarted one after the other", func(s *site, r *rand.Rand) (cost, error) {
		var errs []error
		for _, h := range hosts {
			errs = append(errs, s.restart(h, nil))
			time.Sleep(2 * time.Second)
		}
		return cost{}, errors.Join(errs...)
	}},
	{"daemon hangs", func(s *site, r *rand.Rand) (cost, error) {
		h, d := s.any(r), between(r, 500*time.Millisecond, 3*time.Second)
		return cost{}, s.shell(h, fmt.Sprintf("p=$(pgrep -f 'run --host-fil[e]'); kill -STOP $p; sleep %.2f; kill -CONT $p", d.Seconds()))
	}},
	{"both switches restart quickly", func(s *site, r *rand.Rand) (cost, error) {
		return cost{}, s.stall(hosts, both, between(r, 500*time.Millisecond, 2500*time.Millisecond))
	}},
	{"both switches are down", func(s *site, r *rand.Rand) (cost, error) {
		return cost{cut: hosts}, s.stall(hosts, both, between(r, 8*time.Second, 20*time.Second))
	}},
	{"a server is cut off", func(s *site, r *rand.Rand) (cost, error) {
		h := s.server(r)
		return cost{cut: []string{h}}, s.stall([]string{h}, both, between(r, 6*time.Second, 20*time.Second))
	}},
	{"one switch is down", func(s *site, r *rand.Rand) (cost, error) {
		return cost{}, s.stall(hosts, []string{lan(r)}, between(r, 5*time.Second, 15*time.Second))
	}},
	{"one cable flaps", func(s *site, r *rand.Rand) (cost, error) {
		h, l := s.any(r), lan(r)
		for range 8 {
			if err := s.stall([]string{h}, []string{l}, between(r, 300*time.Millisecond, 2*time.Second)); err != nil {
				return cost{}, err
			}
			time.Sleep(between(r, 100*time.Millisecond, time.Second))
		}
		return cost{}, nil
	}},
	{"a drill takes a server's LANs down", func(s *site, r *rand.Rand) (cost, error) { return cost{}, s.drillLinks(s.server(r)) }},
	{"crossed cuts", func(s *site, r *rand.Rand) (cost, error) {
		p := r.Perm(len(hosts))
		return cost{}, s.deafen(between(r, 5*time.Second, 15*time.Second), link{hosts[p[0]], hosts[p[1]], testbed.LANA}, link{hosts[p[1]], hosts[p[0]], testbed.LANA},
			link{hosts[p[1]], hosts[p[2]], testbed.LANB}, link{hosts[p[2]], hosts[p[1]], testbed.LANB})
	}},
	{"one-way links", func(s *site, r *rand.Rand) (cost, error) {
		p := r.Perm(len(hosts))
		return cost{}, s.deafen(between(r, 5*time.Second, 15*time.Second), link{hosts[p[0]], hosts[p[1]], testbed.LANA}, link{hosts[p[1]], hosts[p[0]], testbed.LANB})
	}},
	{"a LAN loses 30 % of the frames", func(s *site, r *rand.Rand) (cost, error) {
		stop, err := s.Bed.Lossy(s.any(r), lan(r), 30)
		if err != nil {
			return cost{}, err
		}
		time.Sleep(between(r, 5*time.Second, 12*time.Second))
		return cost{}, stop()
	}},
	{"a LAN is missing when the daemon starts", func(s *site, r *rand.Rand) (cost, error) {
		h, l := s.any(r), lan(r)
		address := s.address(h, l)
		err := s.restart(h, func() error { return s.shell(h, fmt.Sprintf("ip addr del %s/24 dev %s", address, l)) })
		time.Sleep(between(r, 2*time.Second, 8*time.Second))
		return cost{}, errors.Join(err, s.shell(h, fmt.Sprintf("ip addr add %s/24 dev %s", address, l)))
	}},
	{"a host forgets its log", func(s *site, r *rand.Rand) (cost, error) {
		h := s.any(r)
		return cost{}, s.restart(h, func() error { return s.shell(h, "rm -rf "+testbed.DiskDir+"/state") })
	}},
	{"a log is damaged", func(s *site, r *rand.Rand) (cost, error) {
		h := s.any(r)
		return cost{}, s.restart(h, func() error {
			return s.shell(h, fmt.Sprintf("dd if=/dev/urandom of=%s/state/raft/raft.db bs=4k count=%d conv=notrunc 2>/dev/null", testbed.DiskDir, 1+r.IntN(8)))
		})
	}},
	{"the disk under a log takes no writes", func(s *site, r *rand.Rand) (cost, error) {
		h := s.any(r)
		const limit = "prlimit --fsize=%s: --pid $(pgrep -f 'run --host-fil[e]')"
		err := s.shell(h, fmt.Sprintf(limit, "0"))
		time.Sleep(between(r, 3*time.Second, 15*time.Second))
		return cost{}, errors.Join(err, s.shell(h, fmt.Sprintf(limit, "unlimited")))
	}},
	{"the station bus's bridge is made anew", func(s *site, r *rand.Rand) (cost, error) {
		return cost{mute: 3 * time.Second}, s.shell(s.server(r), strings.ReplaceAll(
			"ip link del BR; ip link add BR type bridge stp_state 0 mcast_snooping 0 forward_delay 0; ip link set bus0 master BR up; ip link set BR up", "BR", testbed.BusBridge))
	}},
}

// pick returns the fault of that name, or all.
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

// restart kills the host's daemon; the next one is there after 0.1 s, as with systemd.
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
	var errs []error
	each := func(do func(host, lan string) error) {
		for _, h := range hosts {
			for _, l := range lans {
				errs = append(errs, do(h, l))
			}
		}
	}
	each(s.Bed.Stall)
	time.Sleep(d)
	each(s.Bed.Heal)
	return errors.Join(errs...)
}

// link from one host to another over a LAN.
type link struct{ from, to, lan string }

func (s *site) deafen(d time.Duration, links ...link) error {
	var errs []error
	for _, l := range links {
		errs = append(errs, s.Bed.Deafen(l.from, l.to, l.lan))
	}
	time.Sleep(d)
	for _, l := range links {
		errs = append(errs, s.Bed.Hear(l.from, l.to, l.lan))
	}
	return errors.Join(errs...)
}

// drillLinks has the site itself take each LAN of a server down, one at a time.
func (s *site) drillLinks(host string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	var last api.DrillLine
	err := api.RunDrill.Call(ctx, s.Client(host), api.DrillRequest{Kind: "link", Target: host, Reason: "site-faults"}, func(l api.DrillLine) { last = l })
	if err == nil && last.Outcome != "passed" {
		err = errors.New(last.Text)
	}
	return err
}
