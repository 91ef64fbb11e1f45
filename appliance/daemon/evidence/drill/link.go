package drill

import (
	"context"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
)

// linkDown is how long the link drill disables a LAN. It exceeds the default lease, so a host that depended on that
// LAN would lose its guests.
const linkDown = 10 * time.Second

func planLink(_ context.Context, d *drill) (plan, error) {
	host := d.request.Target
	guests, err := guestsOn(d.status, host)
	if err != nil {
		return plan{}, err
	}
	if oneLAN(d.status, host) {
		return plan{}, api.Refusef("not-redundant",
			"host %s has one LAN only, and would lose its guests if that LAN were taken down", host)
	}
	p := plan{
		text:     fmt.Sprintf("each LAN of host %s is down for %v, one at a time", host, linkDown),
		claim:    "guests run on undisturbed when a LAN fails",
		hosts:    []string{host},
		estimate: 2*(linkDown+settleTime) + settleTime,
	}
	for _, g := range guests {
		p.guests = append(p.guests, g.Name)
		p.limits = append(p.limits, evidence.Undisturbed(g.Name, g.BudgetMs)...)
	}
	p.run = func(ctx context.Context, d *drill) error {
		for _, lan := range []string{"lan_a", "lan_b"} {
			if err := d.InjectFault(ctx, host, api.FaultRequest{
				Fault:   lan,
				Seconds: int(linkDown.Seconds()),
			}); err != nil {
				return err
			}
			d.step("%s of host %s is down", lan, host)
			clock.Pause(ctx, linkDown+settleTime)
			for _, g := range guests {
				if err := d.checkUndisturbed(ctx, g); err != nil {
					return err
				}
			}
			if err := d.await(ctx, time.Minute, func(s api.Status) string {
				return s.Redundancy.IgnoringPartners().Missing()
			}); err != nil {
				return err
			}
			d.step("%s of host %s is up again", lan, host)
		}
		return nil
	}
	// There is nothing to restore. A separate process brings the interface up again, even if the daemon dies.
	p.restore = func(context.Context, *drill) error { return nil }
	return p, nil
}

// checkUndisturbed returns an error unless the guest still has the instance that it had before the drill.
func (d *drill) checkUndisturbed(ctx context.Context, before api.Guest) error {
	s, err := d.Status(ctx)
	if err != nil {
		return err
	}
	if g, _ := guest(s, before.Name); g.Owner != before.Owner || g.Epoch != before.Epoch {
		return fmt.Errorf("guest %s was stopped, restarted or moved: see `bumpless history`", before.Name)
	}
	return nil
}
