package runner

import (
	"context"
	"fmt"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/evidence/drill"
	"bumpless/ha/replicated"
)

// If drill_approval_s is set, a drill that a user requests waits on the receiving host until a second user approves it
// through any host. Scheduled drills need no approval: they are part of the configuration, and the drill's signed
// record contains the configuration's hash.

// awaitApproval waits until a second user approves the drill, if approval is required.
func (c *Runner) awaitApproval(
	ctx context.Context, by api.Caller, r api.DrillRequest, send func(api.Progress),
) (approved replicated.Requester, err error) {
	if c.Config.Current().DrillApprovalS == 0 || by.IsHost() || r.DryRun {
		return approved, nil
	}
	if err := c.dryRun(ctx, by, r, send); err != nil {
		return approved, err
	}
	id, _, _ := strings.Cut(api.OperationID(ctx), "@")
	w := c.approvals.Ask(id, by, r)
	defer c.approvals.End(w)
	limit := time.Duration(c.Config.Current().DrillApprovalS) * time.Second
	text := fmt.Sprintf("drill %s, requested by %s, waits until %s for another user to run "+
		"`bumpless drill approve %s@%s`",
		drill.Name(r.Kind, r.Target), by.Name, time.Now().Add(limit).Format(time.TimeOnly), w.ID, c.Self)
	c.Alarms.Set("approval "+w.ID, api.NewAlarm(api.AlarmDrillAwaitsApproval, api.Subject{Component: w.ID}, text))
	defer c.Alarms.Set("approval " + w.ID)
	send(api.Progress{AtMs: time.Now().UnixMilli(), Phase: "waiting", Text: text, Approve: w.ID + "@" + c.Self})
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case p := <-w.Approved:
		send(api.Progress{
			AtMs:  time.Now().UnixMilli(),
			Phase: "step",
			Text:  fmt.Sprintf("%s (%s) approved the drill", p.Name, p.Role),
		})
		return replicated.Requester{Name: p.Name, Role: p.Role, Via: p.Via, AtMs: time.Now().UnixMilli()}, nil
	case <-timer.C:
		return approved, api.Refusef("not-approved",
			"the drill was not approved within %v (drill_approval_s): nothing was done", limit)
	case <-ctx.Done():
		return approved, ctx.Err()
	}
}

// dryRun sends the drill's plan to the callback. It returns an error if the user could not run the drill now.
func (c *Runner) dryRun(ctx context.Context, by api.Caller, r api.DrillRequest, send func(api.Progress)) error {
	r.DryRun = true
	return drill.Run(ctx, drillSite{Runner: c, UserAPI: c.UserAPI}, by, r, func(l api.Progress) {
		if !l.Final {
			send(l)
		}
	})
}

// ApproveDrill handles api.ApproveDrill. It forwards the approval to the host on which the drill is waiting.
func (c *Runner) ApproveDrill(ctx context.Context, by api.Caller, r api.ApproveRequest) (api.Accepted, error) {
	id, host, _ := strings.Cut(r.ID, "@")
	request := api.HostApproveRequest{By: by, ApproveRequest: api.ApproveRequest{ID: id, DryRun: r.DryRun}}
	if host != "" && host != c.Self {
		return api.PeerApproveDrill.Call(ctx, c.Cluster.Peer(host), request)
	}
	return c.ApproveHere(ctx, request)
}

// ApproveHere handles api.PeerApproveDrill. The approver needs the same permissions as the requester of the drill.
func (c *Runner) ApproveHere(ctx context.Context, r api.HostApproveRequest) (a api.Accepted, err error) {
	if err := api.RunDrill.Allow(r.By); err != nil {
		return a, err
	}
	w, err := c.approvals.Lookup(r.ID, r.By)
	if err != nil {
		return a, err
	}
	if err := w.Request.Endpoint().Allow(r.By); err != nil {
		return a, err
	}
	err = c.dryRun(ctx, r.By, w.Request, func(l api.Progress) { a.Plan = append(a.Plan, l.Text) })
	if err != nil {
		return a, err
	}
	what := fmt.Sprintf("drill %s, requested by %s (%s)", drill.Name(w.Request.Kind, w.Request.Target), w.By.Name,
		w.By.Role)
	if r.DryRun {
		a.Text = what + ", would begin"
		return a, nil
	}
	a.Text = what + ", begins"
	return a, c.approvals.Approve(w, r.By)
}
