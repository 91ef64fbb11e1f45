package web

import (
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
)

func init() {
	addPage(page{Path: "/drills", Template: "drills", Section: "Drills", Live: true, Load: loadDrills})
	addConfirmed("/drills/run", "Run the drill", runDrill)
	addConfirmed("/drills/approve", "Approve the drill", func(r *request, dryRun bool) (result, error) {
		done, err := accepted(api.ApproveDrill.Call(r.Context(), r.Conn,
			api.ApproveRequest{ID: r.FormValue("id"), DryRun: dryRun}))
		done.Next = "/drills"
		return done, err
	})
}

type drillsPage struct {
	// Kinds lists the drills that the user may run, with their possible targets.
	Kinds []drillChoice
	// Waiting has an alarm for each drill that waits for approval.
	Waiting []api.Alarm
	Recent  fetched[[]evidence.Record]
}

type drillChoice struct {
	api.DrillKind
	Targets []string
}

func loadDrills(r *request) (any, error) {
	var p drillsPage
	var guests []string
	for _, g := range r.View.Guests {
		guests = append(guests, g.Name)
	}
	for _, k := range api.DrillKinds {
		choice := drillChoice{k, serverNames(r.View)}
		if k.OfGuest {
			choice.Targets = guests
		}
		if (api.DrillRequest{Kind: k.Name}).Endpoint().Allow(r.User) == nil && len(choice.Targets) > 0 {
			p.Kinds = append(p.Kinds, choice)
		}
	}
	for _, a := range slices.Concat(r.View.Alarms, r.View.Suppressed) {
		if a.ID == api.AlarmDrillAwaitsApproval && !a.Clearing {
			p.Waiting = append(p.Waiting, a)
		}
	}
	p.Recent, _ = cached(r, "drills", 10*time.Second, func() (f fetched[[]evidence.Record], _ error) { // as in fetch
		list, err := readRecords(r, api.RecordsRequest{Limit: listedRecords})
		if err != nil {
			f.Problem = problemOf(err).Text
		}
		for _, record := range list {
			if record.Kind == evidence.Drill {
				f.Value = append(f.Value, record)
			}
		}
		return f, nil
	})
	return p, nil
}

func runDrill(r *request, dryRun bool) (result, error) {
	in := api.DrillRequest{
		Kind: r.FormValue("kind"), Target: r.FormValue("target"), Reason: r.FormValue("reason"),
		Force: checked(r, "force"), DryRun: dryRun,
	}
	res, err := perform(r, in.Endpoint(), in, dryRun)
	if dryRun {
		res.Text = fmt.Sprintf("Drill: %.20s %.40s. Once it has begun, it runs to its end.", in.Kind, in.Target)
	}
	return res, err
}
