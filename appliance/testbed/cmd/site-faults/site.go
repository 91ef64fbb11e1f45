package main

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
)

var hosts = []string{"host-a", "host-b", testbed.WitnessHost}

// site is the cluster into which the faults are injected.
type site struct {
	*testbed.Cluster
	guests []guest
	bound  time.Duration  // maximum time from a fault until a guest is back after a failover
	maxGap time.Duration  // gaps up to this length do not count as an interruption
	cuts   map[string]int // number of watchdog resets so far, by host
}

type guest struct {
	name, ref string
	runsOn    bool // the guest keeps running when its host is isolated
}

// realBoot is the time allowed for a real guest to boot under emulation.
const realBoot = 60 * time.Second

func newSite(dir string, o options, t *testbed.Tool) (*site, error) {
	guests := []testbed.GuestOptions{testbed.FakeGuest(1, hosts[0]), testbed.FakeGuest(2, hosts[1]),
		testbed.FakeGuest(3, hosts[0])}
	guests[0].Group, guests[1].Group = "main", "main"
	c := testbed.ClusterOptions{
		Dir:      dir,
		Binary:   t.Binary,
		Hosts:    hosts,
		Timing:   testbed.ShippedTiming(),
		Policy:   "bumpless",
		MarginMs: 30,
		Guests:   guests,
	}
	s := &site{maxGap: time.Second, cuts: map[string]int{}}
	if o.real {
		c.Kernel, c.Initrd = filepath.Join(t.Cache, "guest-vmlinuz"), filepath.Join(t.Cache, "guest-initrd")
		s.maxGap, s.bound = 2*time.Second, realBoot
	} else {
		qemu, err := filepath.Abs(o.qemu)
		if err != nil {
			return nil, err
		}
		c.QEMU, c.Kernel, c.Initrd = qemu, "/dev/null", "/dev/null"
	}
	var err error
	if s.Cluster, err = testbed.NewCluster(c); err != nil {
		return nil, err
	}
	for i, g := range guests {
		s.guests = append(s.guests, guest{g.Name, testbed.FakeRef(i + 1), g.Group != ""})
	}
	st, err := s.Wait(time.Minute, "the failover delay to be known",
		func(st api.Status) bool { return st.FailoverDelayS > 0 })
	// After the failover delay, allow 5 s for two rounds of lease requests and for starting the guest.
	s.bound += time.Duration(st.FailoverDelayS*float64(time.Second)) + 5*time.Second
	return s, err
}

func (s *site) address(host, lan string) string {
	return testbed.Address(slices.Index(hosts, host)+1, lan)
}

// waitHealthy waits until all three hosts vote, both servers have a lease, and every guest sends frames.
func (s *site) waitHealthy() error {
	for _, host := range hosts {
		_, err := s.Wait(90*time.Second, host+" to be healthy", func(st api.Status) bool {
			votes := 0
			for _, h := range st.Hosts {
				if h.Votes {
					votes++
				}
			}
			return st.Host == host && st.Leader != "" &&
				votes == len(hosts) && (host == testbed.WitnessHost || st.LeaseLeftS > 0)
		})
		if err != nil {
			return err
		}
	}
	for _, g := range s.guests {
		from := time.Now()
		if _, err := s.Observer.Wait(g.ref, 90*time.Second,
			func(x testbed.Sighting) bool { return x.At.After(from) }); err != nil {
			return fmt.Errorf("guest %s: %w", g.name, err)
		}
	}
	return nil
}

// checkResets records every watchdog reset as a violation, because none of these faults should cause one. It powers the
// affected hosts on again, as a real reset would.
func (s *site) checkResets(row *Row) error {
	for _, host := range hosts {
		if n := s.Bed.WatchdogCuts(host); n > s.cuts[host] {
			s.cuts[host] = n
			row.Broken = append(row.Broken, "the watchdog has reset "+host)
		}
		if s.Bed.Host(host).On() {
			continue
		}
		if err := s.PowerOn(host); err != nil {
			return err
		}
	}
	return nil
}

// settleTime is how long to wait after a fault before checking its effects. It is long enough for a host's lease and
// the grace period after it to expire.
const settleTime = 5500 * time.Millisecond

// drill injects one fault and evaluates its effects.
func (s *site) drill(n int, f fault, r *rand.Rand) Row {
	row := Row{Number: n, Fault: f.name}
	before := map[string]testbed.Sighting{}
	for _, g := range s.guests {
		before[g.name], _ = s.Observer.Last(g.ref)
	}
	from := time.Now()
	c, err := f.do(s, r)
	if err != nil {
		row.Broken = append(row.Broken, "cannot inject the fault: "+err.Error())
	}
	row.LastedS = time.Since(from).Seconds()
	time.Sleep(settleTime)
	if err := s.checkResets(&row); err != nil {
		row.Broken = append(row.Broken, err.Error())
	}
	if err := s.waitHealthy(); err != nil {
		text := err.Error()
		row.Broken = append(row.Broken, "the site does not recover: "+text[:min(len(text), 400)])
	}
	row.SettledS = time.Since(from).Seconds()
	for _, g := range s.guests {
		row.evaluate(g, c, before[g.name], s.Observer.Between(g.ref, from, time.Now()), s)
	}
	return row
}
