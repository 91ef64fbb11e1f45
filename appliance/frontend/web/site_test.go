package web

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/frontend"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

func TestTheHeadlineAnswersWhetherAServerMayBeLost(t *testing.T) {
	staysDown := plan.Loss{Host: "host-b", Guests: []plan.Fate{
		{Guest: "hmi", Verdict: plan.StaysDown, Gap: plan.GapReplica, Reason: "its replica is stale"},
	}}
	for _, c := range []struct {
		change func(*api.View)
		want   string
	}{
		{func(*api.View) {}, "fine You can lose any one server right now. every bay is protected"},
		{func(v *api.View) { v.IfLost[1] = staysDown },
			"caution You can lose host-a right now, but not host-b. if host-b is lost, hmi stays down, because"},
		{func(v *api.View) { v.IfLost = nil }, "caution You cannot lose a server right now."},
		{func(v *api.View) { v.Redundancy = api.Redundancy{} },
			"caution You can lose any one server right now. the site's redundancy is unknown"},
		{func(v *api.View) { v.Alarms = []api.Alarm{{Priority: api.PriorityUrgent}} }, "urgent"},
		{func(v *api.View) { v.Leader = "" }, "urgent The site has no leader."},
		{func(v *api.View) { v.Groups[0].State = api.GroupDegraded }, "caution"},
		{func(v *api.View) { v.Groups[0].State = api.GroupUnknown }, "unknown The protection of bay line1 is unknown."},
		{func(v *api.View) { v.Groups[0].State = api.GroupUnprotected }, "urgent Nothing protects bay line1."},
	} {
		v := sampleView()
		c.change(&v)
		if d := verdictOf(&v); !strings.HasPrefix(d.Symbol+" "+d.Headline+" "+d.Detail, c.want) {
			t.Errorf("verdictOf() = %+v; want %s", d, c.want)
		}
	}
}

func TestALostCableIsShownAtItsHost(t *testing.T) {
	states := func(v api.View) string {
		return fmt.Sprint(lanState(&v, "host-a", 1), " ", lanState(&v, "host-b", 1), " ", lanState(&v, "witness", 1))
	}
	v := sampleView()
	if v.Paths[0].Paths[1].Up = false; states(v) != "up down up" {
		t.Errorf("without host-b's cable, LAN B is %s; want up down up", states(v))
	}
	if v.Paths[1].Paths[1].Up = false; states(v) != "down unknown unknown" {
		t.Errorf("without the own cable, LAN B is %s; want down unknown unknown", states(v))
	}
}

func drainedView() api.View {
	v := sampleView()
	v.Hosts[1].Service, v.Guests[0].Owner, v.Guests[2].Owner = "maintenance", "host-a", "host-a"
	v.Maintenance = []api.MaintenanceStatus{{Host: "host-b", By: "eva", CanSwitchOff: true}}
	return v
}

func TestOldDataGivesNoVerdict(t *testing.T) {
	reassuring := []string{"You can lose", "No alarm needs", "You can switch", "0 alarms"}
	v := drainedView()
	for template, data := range map[string]any{
		"overview": newOverview(&v), "alarms": suppressedAlarms{}, "maintenance": maintenanceOf(&v, v.Hosts[1]),
	} {
		for _, fresh := range []bool{true, false} {
			text, err := execute(template, "layout", frame{Data: data, View: &v, Fresh: fresh})
			found := false
			for _, s := range reassuring {
				found = found || strings.Contains(text, s)
			}
			if err != nil || found != fresh || strings.Contains(text, `class="stale"`) == fresh {
				t.Errorf("%s with Fresh = %v: %v\n%s", template, fresh, err, text)
			}
		}
	}
}

func TestThePagesWorkBeforeTheFirstView(t *testing.T) {
	var r request
	r.setView(frontend.Snapshot{})
	pages := map[string]any{"overview": newOverview(r.View), "alarms": suppressedAlarms{}, "moves": ""}
	for template, data := range pages {
		text, err := execute(template, "layout", r.frame(page{}, data))
		if err != nil || !strings.Contains(text, `"stale"`) {
			t.Errorf("%s: %v\n%s", template, err, text)
		}
	}
}

func TestAnAlarmAppearsLiveAndIsMarkedAsTheUser(t *testing.T) {
	h := newHarness(t)
	handle := func(_ context.Context, by api.Caller, r api.HandleAlarmsRequest) (api.Accepted, error) {
		return api.Accepted{Text: fmt.Sprintf("%s by %s for %d:", r.ID, by.Name, r.ForMs), Plan: []string{r.Subject}}, nil
	}
	api.Handle(h.mux, api.AcknowledgeAlarms, handle)
	api.Handle(h.mux, api.ShelveAlarms, handle)
	b := h.logIn(api.Operator)
	next := b.events("/alarms")
	b.awaitText(next, "No alarm needs")

	const hostile = "<script>`<img src=x>`\u202e\n\ndata: {}"
	v := sampleView()
	v.Alarms = []api.Alarm{api.NewAlarm(api.AlarmLANLost, api.Subject{Host: "host-b", Component: `"><b>&`}, hostile)}
	v.Alarms[0].Acknowledged = &api.Handling{By: hostile[:8], Reason: hostile}
	h.setView(v)
	b.awaitText(next, "1 alarm").want(http.StatusOK, `data-alarm="lan.lost"`, "/docs/reference/alarms#lan.lost").
		lacks("\u202e")
	item := alarmItem{Alarm: v.Alarms[0]}
	for _, path := range []string{"/", "/alarms", item.URL("")} {
		if body := b.get(path).want(http.StatusOK).Body; strings.Contains(body, "<script>") ||
			strings.Contains(body, "<img") || strings.Contains(body, "<b>&") {
			t.Errorf("%s does not escape an alarm:\n%s", path, body)
		}
	}
	b.post(item.URL("acknowledge")).want(http.StatusOK, `lan.lost by operator for 0: host-b/"><b>&`)
	b.get("/").lacks("lan.lost by operator")
	b.post(item.URL("shelve"), "hours", "8").want(http.StatusOK, "for 28800000:")
	b.post(item.URL("shelve"), "hours", "-1").want(http.StatusBadRequest)
	b.post(item.URL("shelve"), "reason", strings.Repeat("a", maxForm)).want(http.StatusBadRequest)
	viewer := h.logIn(api.Viewer)
	viewer.get("/alarms").lacks("Shelve…")
	viewer.post(item.URL("acknowledge")).want(http.StatusForbidden, "viewer has the role VIEWER")
}

func TestAMoveIsConfirmedAndFollowed(t *testing.T) {
	h := newHarness(t)
	v := sampleView()
	v.RecentMoves = []api.MoveStatus{{ID: "main1-4", Guest: "main1", From: "host-a", To: "host-b", BudgetMs: 300}}
	h.setView(v)
	requests, lines := make(chan api.MoveRequest, 2), make(chan api.Progress, 100)
	api.Handle(h.mux, api.Move, func(_ context.Context, _ api.Caller, r api.MoveRequest) (api.Accepted, error) {
		requests <- r
		return api.Accepted{Operation: "main1-4", Text: "would move it"}, nil
	})
	api.Handle(h.mux, api.CancelOperation, func(_ context.Context, _ api.Caller, r api.CancelRequest) (api.Accepted,
		error) {
		return api.Accepted{}, api.Refusef(replicated.TooLate, "move %s has already ended", r.ID)
	})
	api.Handle(h.mux, api.WatchOperation,
		func(ctx context.Context, _ api.Caller, _ api.OperationRequest, send func(api.Progress)) error {
			for {
				select {
				case p := <-lines:
					send(p)
				case <-ctx.Done():
					return nil
				}
			}
		})
	b := h.logIn(api.Operator)
	b.post("/moves", "guest", "main1").want(http.StatusOK, "Would move it.", `name="guest" value="main1"`)
	b.post("/moves", "guest", "main1", confirmField, "/moves").want(http.StatusOK,
		"main1 is moving from host-a to host-b")
	if first, second := <-requests, <-requests; !first.DryRun || second.DryRun || second.Guest != "main1" {
		t.Errorf("the requests are %+v and %+v; want a dry run and the move", first, second)
	}

	next := b.events("/moves/main1-4")
	all := apitest.Drained()
	for _, p := range all[:7] {
		lines <- p
	}
	b.awaitText(next, "27 ms of a budget of 300 ms").want(http.StatusOK,
		"Estimated stop", "Cancel this move", "98.3 MB/s")
	for _, p := range all[7 : len(all)-1] {
		lines <- p
	}
	b.awaitText(next, "31 ms of a budget").want(http.StatusOK, "Measured stop", "23 ms after the handover")
	v.RecentMoves = []api.MoveStatus{{ID: "main1-4", Guest: "main1", To: "host-b", Outcome: plan.RolledBack}}
	h.setView(v)
	b.awaitText(next, "main1 has not moved to host-b").want(http.StatusOK, "Rolled back")
	b.post("/operations/main1-4/cancel").want(http.StatusConflict, "main1-4 has already ended")
}

func TestThePlanOfAMaintenanceIsADryRun(t *testing.T) {
	h := newHarness(t)
	api.Handle(h.mux, api.Drain, func(_ context.Context, _ api.Caller, r api.HostRequest) (api.Accepted, error) {
		switch {
		case r.Host == "host-a":
			return api.Accepted{}, &api.Refusal{Code: "no-quorum", Text: "too few hosts would stay"}
		case !r.DryRun:
			h.setView(drainedView())
		}
		return api.Accepted{Remaining: 1, Drain: api.DrainPlan{
			Guests: []api.DrainedGuest{{Guest: "hmi", To: "host-a"}, {Guest: "main2", Reason: "no room"}},
			IfLost: []plan.Loss{{Host: "host-a", Guests: []plan.Fate{{Guest: "hmi", Verdict: plan.StaysDown}}}},
		}}, nil
	})
	b := h.logIn(api.Operator)
	b.get("/maintenance/host-a/plan").want(http.StatusOK, "Too few hosts would stay.").lacks("Drain host-a", "forced")
	b.get("/maintenance/host-b/plan").want(http.StatusOK,
		"1 guest would move, and 1 would stay", "at most 300 ms", "No room.",
		"You cannot lose host-a", "hmi down, no failover")
	b.get("/maintenance/host-b").want(http.StatusOK, "host-b is in service")
	b.post("/maintenance/host-b/drain").want(http.StatusOK, "You can switch host-b off.")
	v := drainedView()
	v.Maintenance[0] = api.MaintenanceStatus{Host: "host-b", Caution: "no quorum"}
	h.setView(v)
	b.get("/maintenance/host-b").want(http.StatusOK,
		"Do not switch host-b off yet.", "No quorum.").lacks("You can switch")
	b.get("/maintenance/nothing").want(http.StatusNotFound)
}

func TestVendoredFilesAreUnchanged(t *testing.T) {
	const dir = "static/vendor/"
	sums, err := staticFiles.ReadFile(dir + "SHA256SUMS")
	if err != nil {
		t.Fatal(err)
	}
	err = fs.WalkDir(staticFiles, "static/vendor", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == "SHA256SUMS" || d.Name() == "PACKAGES" {
			return err
		}
		content, err := staticFiles.ReadFile(path)
		line := fmt.Sprintf("%x  %s\n", sha256.Sum256(content), strings.TrimPrefix(path, dir))
		if !strings.Contains(string(sums), line) {
			t.Errorf("SHA256SUMS lacks the line %s", line)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func FuzzProse(f *testing.F) {
	f.Add("run `<b>` or ` <i>")
	f.Fuzz(func(t *testing.T, text string) {
		got := string(sentence(text))
		rest := strings.NewReplacer("<code>", "", "</code>", "").Replace(got)
		if strings.ContainsAny(rest, `<>"'`) || strings.Count(got, "<code>") != strings.Count(got, "</code>") {
			t.Errorf("sentence(%q) = %q; want only balanced code elements", text, got)
		}
	})
}

func TestADrainIsPreparedAndItsStandbysAreShown(t *testing.T) {
	h := newHarness(t)
	api.Handle(h.mux, api.PrepareDrain, func(_ context.Context, _ api.Caller, r api.HostRequest) (api.Accepted, error) {
		return api.Accepted{Text: "preparing " + r.Host}, nil
	})
	b := h.logIn(api.Operator)
	b.get("/maintenance").want(http.StatusOK, "Prepare the drain of host-a").lacks("Standbys", "Withdraw")
	b.post("/maintenance/host-a/withdraw").want(http.StatusNotFound)
	v := sampleView()
	v.Hosts[0].Prepared, v.Hosts[0].Evacuation = true, &api.Evacuation{Basis: api.EvacuationEstimated, TimeS: 12}
	v.Guests[0].Standby = &api.Standby{State: api.StandbyCopying, Report: &api.StandbyReport{CopiedPercent: 40}}
	h.setView(v)
	b.post("/maintenance/host-a/prepare").want(http.StatusOK,
		"Prepared for a drain", "About 12 s", "Copying 40 %", "Withdraw the preparation of host-a")
}
