package commission

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

// Drill is one entry of a Plan.
type Drill struct {
	Kind   string `json:"kind"`
	Target string `json:"target"`
	// Preview is nil if the drill will not run.
	Preview *api.DrillPreview `json:"preview,omitempty"`
	// Details are the lines of the dry run: steps, limits and warnings.
	Details []string `json:"details,omitempty"`
	// Skipped states why the site does not allow the drill, or that the user has left it out.
	Skipped string `json:"skipped,omitempty"`
	// Prevented states why the drill cannot run although it should. The report then cannot pass.
	Prevented string `json:"prevented,omitempty"`

	conn api.Conn // to the host that runs the drill
}

func (d Drill) request() api.DrillRequest { return api.DrillRequest{Kind: d.Kind, Target: d.Target} }

// Name returns the kind and the target.
func (d Drill) Name() string { return d.request().Name() }

// Runs reports whether the drill will run.
func (d Drill) Runs() bool { return d.Skipped == "" && d.Prevented == "" }

// Disruptive reports whether the drill will run, and will stop a guest or a server.
func (d Drill) Disruptive() bool { return d.Runs() && d.request().Endpoint() == api.RunDisruptiveDrill }

// Plan lists every drill that a site could have.
type Plan []Drill

// SkipDisruptive leaves out the drills that stop a guest or a server.
func (p Plan) SkipDisruptive(reason string) {
	for i, d := range p {
		if d.Disruptive() {
			p[i].Skipped, p[i].Preview = reason, nil
		}
	}
}

// Plan waits for the site, checks the hosts, and plans the drills. It changes nothing.
func (c Commissioner) Plan(ctx context.Context) (Plan, error) {
	s, err := call(ctx, c.callTimeout(), c.Conn, api.GetStatus, api.Nothing{})
	if err != nil {
		return nil, err
	}
	if err := c.check(s.Drills()); err != nil {
		return nil, err
	}
	s, obstacle, err := c.awaitReady(ctx)
	if err != nil {
		return nil, err
	}
	if obstacle != "" {
		obstacle = "the site is not ready: " + obstacle
	}
	c.step(PhaseDoctor, "checking all hosts")
	reports, err := call(ctx, c.callTimeout(), c.Conn, api.RunDoctor, api.HostsRequest{})
	if err != nil {
		return nil, err
	}
	for _, r := range reports {
		if c.OnDoctor(r); r.Worst() == api.SeverityCritical {
			obstacle = "host " + r.Host + " has a critical problem"
		}
	}
	plan := Plan{}
	for _, r := range s.Drills() {
		d := Drill{Kind: r.Kind, Target: r.Target, conn: c.Conn}
		switch {
		case !c.has(r):
			d.Skipped = "the user has left it out"
		case obstacle != "":
			d.Prevented = obstacle
		default:
			if err := c.preview(ctx, s, &d); err != nil {
				return nil, fmt.Errorf("plan drill %s: %w", d.Name(), err)
			}
		}
		plan = append(plan, d)
	}
	return plan, nil
}

// preview completes d from a dry run.
func (c Commissioner) preview(ctx context.Context, s api.Status, d *Drill) error {
	var refusal *api.Refusal
	prevented, err := c.await(ctx, func(ctx context.Context) (lack, error) {
		err := d.dryRun(ctx, c.callTimeout())
		if errors.As(err, &refusal) && refusal.Code == "wrong-host" {
			if other := c.otherHost(ctx, s); other != nil {
				d.conn = other
				err = d.dryRun(ctx, c.callTimeout())
			}
		}
		if refusal = nil; !errors.As(err, &refusal) {
			return lack{}, err
		}
		if refusal.Code == string(replicated.Busy) { // such as the last drill of an interrupted run
			return lack{refusal.Text, true}, nil
		}
		return lack{}, nil
	})
	switch {
	case err != nil:
		return err
	case prevented != "":
		d.Prevented = prevented
	case refusal != nil && lackOf(c.statusOr(ctx, s)).text != "":
		d.Prevented = refusal.Text // the refusal may come from a fault, and not from the design of the site
	case refusal != nil:
		d.Skipped = refusal.Text
	default:
		d.Skipped = unproved(s, d.Preview.Down)
	}
	if !d.Runs() {
		d.Preview, d.Details = nil, nil
	}
	return nil
}

// outdated returns a reason if d would now stop a guest that the user has not seen in the plan, or a guest whose
// partner is not supervised. Guests can be added and moved while the user reads the plan, and between the drills.
func (c Commissioner) outdated(ctx context.Context, p Plan, s api.Status, d Drill) string {
	if !d.Disruptive() {
		return ""
	}
	if err := d.dryRun(ctx, c.callTimeout()); err != nil {
		return err.Error()
	}
	for _, guest := range d.Preview.Down {
		if !slices.ContainsFunc(p, func(o Drill) bool { return o.Runs() && slices.Contains(o.Preview.Down, guest) }) {
			return "it would also stop guest " + guest
		}
	}
	return unproved(s, d.Preview.Down)
}

// statusOr returns the present status, or last if the daemon does not answer.
func (c Commissioner) statusOr(ctx context.Context, last api.Status) api.Status {
	if s, err := call(ctx, c.callTimeout(), c.Conn, api.GetStatus, api.Nothing{}); err == nil {
		return s
	}
	return last
}

func (d *Drill) dryRun(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r := d.request()
	r.DryRun, d.Preview, d.Details = true, nil, nil
	err := r.Endpoint().Call(ctx, d.conn, r, func(l api.Progress) {
		if d.Preview = l.Preview; !l.Final {
			d.Details = append(d.Details, l.Text)
		}
	})
	if err == nil && d.Preview == nil {
		return errors.New("the dry run has ended without a plan")
	}
	return err
}

// otherHost returns a connection to a host other than s.Host, or nil. A host cannot run the drill of its own failure.
func (c Commissioner) otherHost(ctx context.Context, s api.Status) api.Conn {
	for _, h := range s.Hosts {
		if h.Name == s.Host {
			continue
		}
		// On an error, try the next host. If none answers, the refusal names the remedy.
		if conn, err := c.At(h.Name); err == nil {
			if _, err := call(ctx, c.callTimeout(), conn, api.GetStatus, api.Nothing{}); err == nil {
				return conn
			}
		}
	}
	return nil
}

// unproved returns a reason not to stop the guests if a partner of theirs is only known to run, or else "". The gate
// accepts such a partner with a warning, but no user reads warnings between the drills of a commissioning.
func unproved(s api.Status, down []string) string {
	for _, g := range s.Groups {
		affected := slices.ContainsFunc(g.Guests, func(name string) bool { return slices.Contains(down, name) })
		for _, name := range g.Unsupervised {
			if affected && !slices.Contains(down, name) {
				return fmt.Sprintf("no stream or heartbeat shows that guest %s would protect %s meanwhile", name, g.Name)
			}
		}
	}
	return ""
}
