package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
	"bumpless/migrate/migratorapi"
)

const (
	guestName = "prot"
	// kernelMiB is the memory that the guest's kernel uses. The benchmark fills the rest from outside.
	kernelMiB = 160
	bootLine  = testbed.BootLine + " mem=160M"
	diskMiB   = 2
	// linkBitsPerS is the bandwidth between the servers. A site's two LANs have half of it each, because a move uses
	// both and QEMU's migration can use only one.
	linkBitsPerS = 1_000_000_000
	// patience is how long the site may take for anything. It only ends a run that is stuck.
	patience = 4 * time.Minute
)

var servers = []string{"host-a", "host-b"}

func other(server string) string {
	if server == servers[0] {
		return servers[1]
	}
	return servers[0]
}

// site is two servers and a witness with one guest.
type site struct {
	*testbed.Cluster
	ctx       context.Context
	guest     testbed.GuestOptions
	logs      string    // folder for the daemons' logs
	standbyID string    // of the last standby that was seen warm
	checked   time.Time // until when the rounds have evaluated the guest's frames
}

// newSite describes a site whose guest has a replicated disk and the default standby setting.
func newSite(ctx context.Context, o options, mib int) *site {
	settings := protection.Defaults()
	settings.DiskMiB = diskMiB
	return &site{ctx: ctx, logs: o.Out, guest: testbed.GuestOptions{
		Name: guestName, MemoryMiB: mib, BudgetMs: o.budgetMs, Preferred: servers[0], Settings: settings,
		DiskMiB: diskMiB, Replicate: true,
	}}
}

func (s *site) removeDisk() {
	s.guest.DiskMiB, s.guest.Settings.DiskMiB, s.guest.Replicate = 0, 0, false
}

// run builds the site, waits until the guest works, calls use, and removes the site.
func (s *site) run(o options, dir string, use func() error) (err error) {
	if err := os.MkdirAll(filepath.Join(dir, servers[0]), 0o700); err != nil {
		return err
	}
	if s.guest.DiskMiB > 0 {
		image := filepath.Join(dir, servers[0], filepath.Base(testbed.LocalDisk(guestName)))
		if err := os.WriteFile(image, make([]byte, diskMiB<<20), 0o600); err != nil {
			return err
		}
	}
	s.Cluster, err = testbed.NewCluster(testbed.ClusterOptions{
		Dir: dir, Binary: o.Binary, Hosts: []string{servers[0], servers[1], testbed.WitnessHost},
		Kernel: filepath.Join(o.Cache, "guest-vmlinuz"), Initrd: filepath.Join(o.Cache, "guest-initrd"),
		Guests: []testbed.GuestOptions{s.guest}, Timing: testbed.DefaultTiming(), LinkBitsPerS: linkBitsPerS / 2,
		Policy: "bumpless", MarginMs: 30, ResumeLatencyMs: testbed.ResumeLatencyMs, EditSite: s.edit,
		NoSampledValues: s.guest.Settings.SvID == "",
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.SaveLogs(s.logs, filepath.Base(dir)), s.Close()) }()
	if err := s.await("the guest to boot", s.verifies()); err != nil {
		return err
	}
	if err := s.await("the site to settle", s.settled); err != nil {
		return err
	}
	return use()
}

// edit adapts the test bed's configuration.
func (s *site) edit(text string) string {
	return strings.NewReplacer(
		"memory_for_guests_mib: 2048", fmt.Sprint("memory_for_guests_mib: ", 2*s.guest.MemoryMiB+2048),
		testbed.BootLine, bootLine,
	).Replace(text)
}

// await polls until done returns nil. It returns the last error if that takes longer than patience.
func (s *site) await(what string, done func() error) error {
	began := time.Now()
	for reminded := began; ; time.Sleep(min(10*time.Millisecond+time.Since(began)/50, 200*time.Millisecond)) {
		err := done()
		switch {
		case err == nil:
			return nil
		case s.ctx.Err() != nil:
			return context.Cause(s.ctx)
		case time.Since(began) > patience:
			return fmt.Errorf("waited %v for %s: %w", patience, what, err)
		case time.Since(reminded) > 20*time.Second:
			reminded = time.Now()
			logf("waiting for %s: %v", what, err)
		}
	}
}

func (s *site) last() testbed.Sighting {
	x, _ := s.Observer.Last(s.guest.Settings.GocbRef)
	return x
}

// at returns the server from which the guest last published.
func (s *site) at() string { return s.last().Source }

func (s *site) since(t time.Time) testbed.Sightings {
	return s.Observer.Between(s.guest.Settings.GocbRef, t, time.Now())
}

// verifies returns a function that fails until the guest has checked all of its memory. A pass that is in progress may
// have begun earlier, so it takes two passes.
func (s *site) verifies() func() error {
	was := s.last().Report
	return func() error {
		r := s.last().Report
		if r.BootID != was.BootID {
			was = protection.Report{BootID: r.BootID}
		}
		if r.VerifyPasses < was.VerifyPasses+2 {
			return fmt.Errorf("the guest's last report is %+v", r)
		}
		return nil
	}
}

// status returns the guest's status as its server reports it.
func (s *site) status() (api.Guest, error) {
	ctx, cancel := context.WithTimeout(s.ctx, 5*time.Second)
	defer cancel()
	host := s.at()
	status, err := api.GetStatus.Call(ctx, s.Client(host), api.Nothing{})
	if err != nil {
		return api.Guest{}, err
	}
	if len(status.Guests) != 1 || status.Guests[0].Owner != host {
		return api.Guest{}, fmt.Errorf("the guest publishes from %s, which reports %+v", host, status.Guests)
	}
	return status.Guests[0], nil
}

// settled returns an error unless the guest is not being moved and its replica is in sync.
func (s *site) settled() error {
	g, err := s.status()
	switch {
	case err != nil:
		return err
	case g.State() != api.GuestRunning || len(g.MayRun) != 1:
		return fmt.Errorf("the guest is %s and may run on %v", g.State(), g.MayRun)
	case s.guest.Replicate && (g.Replica == nil || !g.Replica.InSync):
		return fmt.Errorf("the guest's replica is %+v", g.Replica)
	}
	return nil
}

// warm returns an error unless the guest has a warm standby.
func (s *site) warm() error {
	g, err := s.status()
	if err != nil {
		return err
	}
	if g.Standby == nil || g.Standby.State != api.StandbyWarm {
		return fmt.Errorf("the guest's standby is %v", g.Standby)
	}
	s.standbyID = g.Standby.Report.ID
	return nil
}

// move requests a move to the other server and returns its ID.
func (s *site) move() (string, error) {
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	a, err := api.Move.Call(ctx, s.Client(testbed.WitnessHost), api.MoveRequest{Guest: guestName, To: other(s.at())})
	return a.Operation, err
}

// outcome waits for the end of a move. The Result is empty if the source's migrator has reported none.
func (s *site) outcome(id string) (end api.Progress, r migratorapi.Result, err error) {
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	err = api.WatchOperation.Call(ctx, s.Client(testbed.WitnessHost), api.OperationRequest{ID: id},
		func(p api.Progress) { end = p })
	if err == nil && len(end.Result) > 0 {
		err = json.Unmarshal(end.Result, &r)
	}
	return end, r, err
}

// violations returns the guarantees that the guest's frames since began show to be broken, and the longest blackout.
func (s *site) violations(began time.Time) (list []string, blackout time.Duration) {
	seen, now := s.since(began), time.Now()
	gap, _ := seen.LargestGapUntil(now, now)
	blackout = max(0, gap-s.guest.Settings.GoosePeriod)
	if ms(blackout) > float64(s.guest.BudgetMs) {
		list = append(list, fmt.Sprintf("a blackout of %.0f ms overran the budget of %d ms", ms(blackout), s.guest.BudgetMs))
	}
	if n := seen.MaxInstances(); n > 1 {
		list = append(list, fmt.Sprintf("%d instances ran at the same time", n))
	}
	first, last := seen[0].Report, seen[len(seen)-1].Report
	switch {
	case last.BootID != first.BootID:
		list = append(list, "the guest has rebooted")
	case last.CorruptPages > first.CorruptPages || last.DiskCorrupt > first.DiskCorrupt:
		list = append(list, fmt.Sprintf("the guest has found %d corrupt pages and %d corrupt blocks",
			last.CorruptPages-first.CorruptPages, last.DiskCorrupt-first.DiskCorrupt))
	}
	return list, blackout
}

// sleep waits for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
