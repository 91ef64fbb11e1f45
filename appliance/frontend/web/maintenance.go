package web

import (
	"net/url"
	"slices"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
)

// The steps of a maintenance.
const (
	stepPlan = iota
	stepDrain
	stepWork
	stepReturn
)

func init() {
	addPage(page{Path: "/maintenance", Template: "maintenance-hosts", Section: "Maintenance", Live: true,
		Load: func(r *request) (any, error) {
			var hosts []maintenancePage
			for _, h := range r.View.Hosts {
				if h.Service != plan.Removed {
					hosts = append(hosts, maintenanceOf(r.View, h))
				}
			}
			return hosts, nil
		}})
	addPage(page{Path: "/maintenance/{host}", Template: "maintenance", Section: "Maintenance", Live: true,
		Load: func(r *request) (any, error) { return r.maintenance() }})
	// The plan is not live, so that the user confirms what was shown.
	addPage(page{Path: "/maintenance/{host}/plan", Template: "maintenance-plan", Section: "Maintenance", Load: loadPlan})

	addAction("/maintenance/{host}/drain", func(r *request) (result, error) {
		_, err := api.Drain.Call(r.Context(), r.Conn, api.HostRequest{
			Host: r.PathValue("host"), Reason: r.FormValue("reason"), Force: r.FormValue("force") != "",
		})
		return r.showService(false, result{}, err)
	})
	addAction("/maintenance/{host}/prepare", func(r *request) (result, error) {
		res, err := accepted(api.PrepareDrain.Call(r.Context(), r.Conn, api.HostRequest{Host: r.PathValue("host")}))
		res.Next = "/maintenance"
		return res, err
	})
	addAction("/maintenance/{host}/withdraw", func(r *request) (result, error) {
		// A page that is out of date must not cancel a drain that another user has begun since.
		h, err := r.maintenance()
		if err != nil {
			return result{}, err
		}
		if !h.Prepared || h.Maintenance != nil {
			return result{}, notFound("This host is no longer prepared for a drain, or its drain has begun.")
		}
		res, err := accepted(api.Resume.Call(r.Context(), r.Conn, api.HostRequest{Host: h.Name}))
		res.Next = "/maintenance"
		return res, err
	})
	addAction("/maintenance/{host}/cancel", func(r *request) (result, error) {
		drain := api.CancelRequest{ID: api.OperationDrain + "@" + r.PathValue("host")}
		res, err := accepted(api.CancelOperation.Call(r.Context(), r.Conn, drain))
		return r.showService(true, res, err)
	})
	addAction("/maintenance/{host}/resume", func(r *request) (result, error) {
		_, err := api.Resume.Call(r.Context(), r.Conn, api.HostRequest{Host: r.PathValue("host")})
		return r.showService(true, result{}, err)
	})
}

// showService leads to the page of the host's maintenance, as soon as the view shows the host's new state.
func (r *request) showService(inService bool, res result, err error) (result, error) {
	host := r.PathValue("host")
	if res.Next = "/maintenance/" + url.PathEscape(host); err == nil {
		r.awaitView(func(v *api.View) bool {
			return slices.ContainsFunc(v.Hosts, func(h api.HostStatus) bool {
				return h.Name == host && (h.Service == plan.InService) == inService
			})
		})
	}
	return res, err
}

// maintenancePage is the state of one host's maintenance.
type maintenancePage struct {
	api.HostStatus
	// Maintenance is nil while the host is in service.
	Maintenance *api.MaintenanceStatus
	State       string
	Reachable   bool
	// Ready is true if the host answers and renews its lease.
	Ready  bool
	Guests []api.Guest
	// Moves lists the recent moves that drained the host, or that brought guests back to it.
	Moves   []api.MoveStatus
	Stalled *api.Alarm
	Loss    *lossSummary
	// Held lists the alarms about the host that are hidden.
	Held []api.Alarm
}

func (r *request) maintenance() (maintenancePage, error) {
	i := slices.IndexFunc(r.View.Hosts, func(h api.HostStatus) bool { return h.Name == r.PathValue("host") })
	if i < 0 {
		return maintenancePage{}, notFound("The site has no such host.")
	}
	return maintenanceOf(r.View, r.View.Hosts[i]), nil
}

func maintenanceOf(v *api.View, h api.HostStatus) maintenancePage {
	p := maintenancePage{HostStatus: h, State: capital(serviceText(v, h)), Reachable: v.Reaches(h.Name)}
	p.Loss, p.Ready = summariseLoss(v.Loss(h.Name)), p.Reachable && !v.Unreachable(h.Name)
	for i, m := range v.Maintenance {
		if m.Host == h.Name {
			p.Maintenance = &v.Maintenance[i]
		}
	}
	p.Guests = slices.DeleteFunc(slices.Clone(v.Guests), func(g api.Guest) bool { return g.Owner != h.Name })
	for _, m := range v.RecentMoves {
		away, back := m.From == h.Name && m.Cause == plan.CauseDrain, m.To == h.Name
		if p.Maintenance != nil && back || p.Maintenance == nil && away {
			break // the older moves belong to an earlier step
		}
		if away || back {
			p.Moves = append(p.Moves, m)
		}
	}
	for _, a := range slices.Concat(v.Alarms, v.Suppressed) {
		switch {
		case a.Subject.Host != h.Name:
		case a.ID == api.AlarmDrainStalled:
			p.Stalled = &a
		case a.HiddenBy != "":
			p.Held = append(p.Held, a)
		}
	}
	return p
}

// Draining reports whether guests have yet to leave the host.
func (p maintenancePage) Draining() bool { return p.Service == plan.Draining && p.Sleep == "" }

// Steps returns the steps of the maintenance.
func (p maintenancePage) Steps() []step {
	switch {
	case p.Maintenance == nil:
		return maintenanceSteps(stepReturn)
	case p.Draining():
		return maintenanceSteps(stepDrain)
	}
	return maintenanceSteps(stepWork)
}

func maintenanceSteps(current int) []step {
	return stepsUpTo(current,
		step{Name: "Plan", Detail: "Check what it costs"}, step{Name: "Drain", Detail: "Guests move away"},
		step{Name: "Work", Detail: "Switch the host off"}, step{Name: "Return", Detail: "Guests come back"})
}

// planPage is the dry run of a drain.
type planPage struct {
	Host  string
	Steps []step
	Force bool
	// Problem is set if the drain would be refused.
	Problem         *problem
	Text            string
	Guests          []plannedGuest
	Disks           []string
	IfLost          []*lossSummary
	Moving, Staying int
}

type plannedGuest struct {
	api.DrainedGuest
	BudgetMs int
}

func loadPlan(r *request) (any, error) {
	host, err := r.maintenance()
	if err != nil {
		return nil, err
	}
	p := planPage{Host: host.Name, Steps: maintenanceSteps(stepPlan), Force: r.URL.Query().Has("force")}
	a, err := api.Drain.Call(r.Context(), r.Conn, api.HostRequest{Host: p.Host, Force: p.Force, DryRun: true})
	if err != nil {
		p.Problem = new(problemOf(err))
		return p, nil
	}
	p.Text, p.Disks = a.Text, a.Drain.Disks
	for _, loss := range a.Drain.IfLost {
		p.IfLost = append(p.IfLost, summariseLoss(loss))
	}
	for _, d := range a.Drain.Guests {
		g := plannedGuest{DrainedGuest: d}
		if i := slices.IndexFunc(host.Guests, func(g api.Guest) bool { return g.Name == d.Guest }); i >= 0 {
			g.BudgetMs = host.Guests[i].BudgetMs
		}
		p.Guests = append(p.Guests, g)
	}
	p.Moving, p.Staying = len(p.Guests)-a.Remaining, a.Remaining
	return p, nil
}
