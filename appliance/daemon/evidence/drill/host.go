package drill

import (
	"context"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
	haplan "bumpless/ha/plan"
)

const (
	// takeoverTime is the time allowed for another host to start a guest, in addition to the failover delay.
	takeoverTime = 30 * time.Second
	// rejoinTimeout is the time allowed for a server to reboot and rejoin. Some servers run a long memory test.
	rejoinTimeout = 15 * time.Minute
	pollInterval  = 500 * time.Millisecond
)

func planPower(ctx context.Context, d *drill) (plan, error) {
	host := d.request.Target
	fences, err := d.Fences(ctx)
	if err != nil {
		return plan{}, err
	}
	if !slices.ContainsFunc(fences, func(f api.Fence) bool { return f.Host == host && f.Usable }) {
		return plan{}, api.Refusef("not-redundant",
			"host %.80s has no fence device that can be used (see `bumpless host show`): "+
				"run `bumpless drill hang` to reset it through its watchdog instead", host)
	}
	p, err := planLoss(d, "host "+host+" is switched off and on again by its fence device")
	p.run = func(ctx context.Context, d *drill) error {
		d.step("host %s is switched off", host)
		if err := d.SwitchPower(ctx, host, false); err != nil {
			return err
		}
		return d.awaitFailover(ctx, host)
	}
	p.restore = func(ctx context.Context, d *drill) error {
		if err := d.SwitchPower(ctx, host, true); err != nil {
			return err
		}
		return d.awaitRejoin(ctx, host)
	}
	return p, err
}

func planHang(_ context.Context, d *drill) (plan, error) {
	host := d.request.Target
	p, err := planLoss(d, "the watchdog of host "+host+" is not petted any more, and resets it")
	p.run = func(ctx context.Context, d *drill) error {
		d.step("host %s stops petting its watchdog", host)
		if err := d.InjectFault(ctx, host, api.FaultRequest{Fault: "hang"}); err != nil {
			return err
		}
		return d.awaitFailover(ctx, host)
	}
	p.restore = func(ctx context.Context, d *drill) error { return d.awaitRejoin(ctx, host) }
	return p, err
}

// planLoss plans a drill in which an entire host fails.
func planLoss(d *drill, text string) (plan, error) {
	host := d.request.Target
	guests, err := guestsOn(d.status, host)
	if err != nil {
		return plan{}, err
	}
	if d.status.Host == host {
		return plan{}, api.Refusef("wrong-host",
			"host %s cannot run a drill of its own failure: start the drill on another host, "+
				"by logging in there or with --host", host)
	}
	p := plan{
		text:     text,
		hosts:    []string{host},
		estimate: usualServerBoot + usualGuestBoot,
		claim:    "the guests of a failed host are restarted within the time limit, and never run twice",
	}
	for _, g := range guests {
		p.down = append(p.down, g.Name)
		p.guests = append(p.guests, g.Name)
		most := d.takeoverLimit() + d.BootTimeout(g.Name)
		if fate := d.status.Loss(host).Of(g.Name); fate.Verdict == haplan.Restarts {
			p.steps = append(p.steps, fmt.Sprintf("guest %s; it is moved back afterwards", fate))
		} else {
			most += rejoinTimeout
			p.steps = append(p.steps, fmt.Sprintf("guest %s; it starts again when host %s is back", fate, host))
		}
		p.limits = append(p.limits, evidence.RestartedWithin(g.Name, most.Milliseconds())...)
	}
	return p, nil
}

// await polls the site's status until the callback missing, which describes what is still awaited, returns "". On
// timeout, the error contains the last description.
func (d *drill) await(ctx context.Context, limit time.Duration, missing func(api.Status) string) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	last := "the site does not answer"
	for {
		if s, err := d.Status(ctx); err == nil {
			if last = missing(s); last == "" {
				return nil
			}
		}
		if !clock.Pause(ctx, pollInterval) {
			return fmt.Errorf("timed out after %v: %s", limit, last)
		}
	}
}

// takeoverLimit returns the time allowed from the failure of a host until its guests are started elsewhere.
func (d *drill) takeoverLimit() time.Duration {
	return time.Duration(d.status.FailoverDelayS*float64(time.Second)) + takeoverTime
}

// guestsOfLost splits the guests of a failed host into those that fail over to other hosts and those that wait for the
// host's return.
func (d *drill) guestsOfLost(host string) (takenOver, waiting []api.Guest) {
	guests, _ := guestsOn(d.status, host)
	for _, g := range guests {
		if d.status.Loss(host).Of(g.Name).Verdict == haplan.Restarts {
			takenOver = append(takenOver, g)
		} else {
			waiting = append(waiting, g)
		}
	}
	return takenOver, waiting
}

// awaitFailover waits until the host is unreachable or has rebooted, its guests have failed over, and they send frames
// on the station bus.
func (d *drill) awaitFailover(ctx context.Context, host string) error {
	limit, boot := d.takeoverLimit(), ""
	for _, h := range d.status.Hosts {
		if h.Name == host {
			boot = h.Boot
		}
	}
	err := d.await(ctx, limit, func(s api.Status) string {
		if slices.ContainsFunc(s.Hosts, func(h api.HostStatus) bool {
			return h.Name == host && h.Boot == boot && h.LastContactS != nil && *h.LastContactS < freshS
		}) {
			return "host " + host + " is still reachable"
		}
		return ""
	})
	if err != nil {
		return err
	}
	d.step("host %s has failed", host)
	takenOver, _ := d.guestsOfLost(host)
	return d.awaitRestart(ctx, limit, takenOver...)
}

// awaitRejoin waits until the site is fully redundant again and the guests that waited for the host send frames. It
// then moves the host's other guests back.
func (d *drill) awaitRejoin(ctx context.Context, host string) error {
	missing := func(s api.Status) string { return s.Redundancy.IgnoringPartners().Missing() }
	if err := d.await(ctx, rejoinTimeout, missing); err != nil {
		return err
	}
	d.step("host %s has rejoined the cluster", host)
	_, waiting := d.guestsOfLost(host)
	if err := d.awaitRestart(ctx, takeoverTime, waiting...); err != nil {
		return err
	}
	guests, _ := guestsOn(d.status, host)
	for _, g := range guests {
		back, returned := api.MoveRequest{Guest: g.Name, To: host, Force: d.request.Force, DryRun: true}, false
		err := d.await(ctx, time.Minute, func(s api.Status) string { // the host has just booted and may not be ready
			now, _ := guest(s, g.Name)
			if returned = now.Owner == host; returned {
				return ""
			}
			if slices.ContainsFunc(s.Guests, func(p api.Guest) bool {
				return p.Name != g.Name && p.Group != "" && p.Group == g.Group && p.Owner == now.Owner
			}) {
				return "the leader has not separated guest " + g.Name + " from its partner"
			}
			if _, err := d.Move(ctx, d.by, back); err != nil {
				return err.Error()
			}
			return ""
		})
		if err == nil && !returned {
			err = d.move(ctx, g, host)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
