package drill

import (
	"context"
	"fmt"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
)

func planFailover(_ context.Context, d *drill) (plan, error) {
	g, err := runningGuest(d.status, d.request.Target)
	if err != nil {
		return plan{}, err
	}
	return plan{
		text:   fmt.Sprintf("the instance of guest %s on %s is killed", g.Name, g.Owner),
		claim:  "a guest that dies is restarted within the time limit, and never runs twice",
		hosts:  []string{g.Owner},
		guests: []string{g.Name},
		down:   []string{g.Name},
		limits: audit.OnBus(g.Name, int(bootTimeout.Milliseconds())),
		steps:  []string{"the guest is restarted on the same host"},
		run: func(ctx context.Context, d *drill) error {
			if err := d.InjectFault(ctx, g.Owner, api.FaultRequest{
				By:    d.by,
				Fault: "failover",
				Guest: g.Name,
			}); err != nil {
				return err
			}
			d.step("the instance on %s was killed", g.Owner)
			return d.await(ctx, 2*bootTimeout, func(s api.Status) string {
				now, _ := guest(s, g.Name)
				if now.Owner == "" || now.Epoch == g.Epoch {
					return "guest " + g.Name + " has not been restarted"
				}
				_, measured := d.Measurements(ctx, settleTime, []string{g.Name})
				for _, m := range measured {
					if m.Frames > 0 {
						return ""
					}
				}
				return "the station bus carries no frames from guest " + g.Name
			})
		},
		restore: func(ctx context.Context, d *drill) error { return d.checkOwner(ctx, g.Name, g.Owner) },
	}, nil
}
