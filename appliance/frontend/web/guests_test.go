package web

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/evidence"
	"bumpless/appliance/evidence/trail"
	"bumpless/ha/plan"
	"bumpless/watchdog/health"
)

// markup is text that a guest, a BMC or a user could send. Every page must escape it.
const markup = `"'><script>evil()</script>`

// withDaemon returns a harness whose requests go to a fake daemon.
func withDaemon(t *testing.T) (*harness, *apitest.Daemon) {
	h, daemon := newHarness(t), &apitest.Daemon{}
	daemon.Register(h.mux)
	return h, daemon
}

// respondWith makes an endpoint return a fixed response.
func respondWith[In, Out any](h *harness, e api.Endpoint[In, Out], out Out) {
	api.Handle(h.mux, e, func(context.Context, api.Caller, In) (Out, error) { return out, nil })
}

// finished returns the page of an operation after it has ended.
func finished(b *browser, page response) response {
	b.h.t.Helper()
	for began := time.Now(); strings.Contains(page.Body, "It continues if you leave"); page = b.get(page.Path) {
		if time.Since(began) > time.Minute {
			b.h.t.Fatalf("the operation does not end:\n%s", page.text())
		}
		time.Sleep(5 * time.Millisecond)
	}
	return page
}

func envelopeOf(t *testing.T, r evidence.Record) evidence.Envelope {
	r.Version, r.Chain, r.Writer, r.ID = 1, "host-a-abcd", "host-a", fmt.Sprint("host-a-abcd-", r.Number)
	payload, err := json.Marshal(map[string]any{
		"_type": "https://in-toto.io/Statement/v1", "predicateType": "urn:x-bumpless:record:1", "subject": []int{}, "predicate": r,
	})
	if err != nil {
		t.Fatal(err)
	}
	return evidence.Envelope{PayloadType: "application/vnd.in-toto+json", Payload: payload}
}

func serveRecords(h *harness, list ...evidence.Envelope) {
	api.Handle(h.mux, api.ListRecords,
		func(_ context.Context, _ api.Caller, r api.RecordsRequest) ([]evidence.Envelope, error) {
			if r.ID != "" {
				return list[:1], nil
			}
			return list, nil
		})
}

func TestPagesEscapeAllText(t *testing.T) {
	h := newHarness(t)
	v := sampleView()
	v.Guests[1].StartError = markup
	finding := health.Finding{
		Source: markup, Component: markup, State: health.Failing, Rule: markup, Summary: markup, DisplayValue: markup,
		Unit: markup, Threshold: 1, Remedy: markup, Since: time.Now(),
	}
	findings := []health.Finding{finding}
	v.Health = []api.HostHealth{{Host: "host-b", Reason: markup}, {Host: "host-a", Report: health.Report{
		Findings: findings, Accepted: findings, Healthy: findings,
		Sources: []health.SourceStatus{{Name: markup, Failed: markup}},
	}}}
	v.Streams = []api.GuestStreams{{Guest: "main1", Streams: []api.StreamStatus{{Ref: markup, Reason: markup}}}}
	v.Alarms = []api.Alarm{api.NewAlarm(api.AlarmDrillAwaitsApproval,
		api.Subject{Guest: "main1", Component: markup}, markup)}
	h.setView(v)
	respondWith(h, api.Explain, []api.Explanation{{Text: markup}})
	respondWith(h, api.GetDefinition, api.GuestDefinition{Text: markup})
	respondWith(h, api.GetStatus, v.Status)
	respondWith(h, api.GetVersions, api.Versions{Running: markup, UpdatingTo: markup})
	serveRecords(h,
		envelopeOf(t, evidence.Record{Number: 1, Kind: evidence.Drill, Text: markup, Reason: markup,
			Verdict: evidence.Failed}),
		envelopeOf(t, evidence.Record{Number: 2, Kind: evidence.Note, About: "host-a-abcd-1", Text: markup}))
	respondWith(h, api.ListAudit, []api.HostTrail{{Host: markup, Error: markup,
		Page: trail.Page{Entries: []trail.Entry{{
			User: markup, Action: markup, Error: markup, Changes: []trail.Change{{Field: markup}},
		}}}}})
	api.Handle(h.mux, api.ListCopies,
		func(_ context.Context, _ api.Caller, _ api.BackupRequest, send func(api.Copy)) error {
			send(api.Copy{Name: markup, Problem: markup})
			send(api.Copy{Name: "local:1", Guests: []string{markup}, Lacks: []string{markup}})
			return nil
		})
	b := h.logIn(api.Engineer)
	for _, path := range []string{
		"/guests", "/guests/main1", "/health", "/streams", "/drills", "/records", "/records/host-a-abcd-1", "/audit",
		"/audit?user=%22%3E%3Cscript%3Eevil()", "/backups", "/updates",
	} {
		if page := b.get(path).want(http.StatusOK, markup); strings.Contains(page.Body, "<script>evil") {
			t.Errorf("%s contains the markup unescaped:\n%s", path, page.Body)
		}
	}
}

func TestPagesOfferOnlyWhatTheRoleAllows(t *testing.T) {
	h, _ := withDaemon(t)
	respondWith(h, api.GetVersions, api.Versions{Running: "1"})
	v := sampleView()
	v.Health = []api.HostHealth{{Host: "host-a", Report: health.Report{Findings: []health.Finding{{Component: "fan"}}}}}
	h.setView(v)
	browsers := map[string]*browser{}
	for _, role := range []string{api.Viewer, api.Operator, api.Engineer, api.Installer} {
		browsers[role] = h.logIn(role)
	}
	const operators = api.Operator + api.Engineer
	for _, c := range []struct{ path, offer, roles string }{
		{"/guests", "/add-guest", api.Engineer},
		{"/guests/main1", "/main1/stop", operators},
		{"/guests/main1", "/main1/move", operators},
		{"/guests/main1", "/main1/console", operators},
		{"/guests/main1", `name="force"`, api.Engineer},
		{"/health", "/health/accept", operators},
		{"/drills", "drill-move", operators},
		{"/drills", "drill-power", api.Engineer},
		{"/backups", "/backups/create", operators},
		{"/updates", "/updates/socket", api.Engineer},
		{"/", `href="/audit"`, api.Engineer},
	} {
		for role, b := range browsers {
			got := strings.Contains(b.get(c.path).want(http.StatusOK).Body, c.offer)
			if want := strings.Contains(c.roles, role); got != want {
				t.Errorf("%s offers %s to %s: %v; want %v", c.path, c.offer, role, got, want)
			}
		}
	}
	for _, path := range []string{"/add-guest", "/audit", "/guests/main1/console"} {
		browsers[api.Viewer].get(path).want(http.StatusForbidden)
	}
	browsers[api.Viewer].post("/guests/main1/stop", confirmField, "/").want(http.StatusForbidden)
	browsers[api.Operator].post("/guests/main1/stop", confirmField, "/", "force", "on").want(http.StatusForbidden)
}

func TestInterruptionsShowADryRunFirst(t *testing.T) {
	h, daemon := withDaemon(t)
	b := h.logIn(api.Operator)
	for _, c := range []struct {
		path    string
		fields  []string
		request string
	}{
		{"/guests/main1/stop", nil, `guest/stop OPERATOR{"guest":"main1","grace_ms":180000`},
		{"/guests/main1/restart", []string{"now", "on"}, `guest/restart OPERATOR{"guest":"main1"`},
		{"/guests/main1/move", []string{"to", "host-b"}, `move OPERATOR{"guest":"main1","to":"host-b"`},
		{"/drills/run", []string{"kind", "move", "target", "main1"}, `drill OPERATOR{"kind":"move","target":"main1"`},
		{"/drills/approve", []string{"id", "x@host-b"}, `drill/approve OPERATOR{"id":"x@host-b"`},
	} {
		b.post(c.path, c.fields...).want(http.StatusOK, "Nothing has changed yet")
		if got := daemon.Last(); got != c.request+`,"dry_run":true}` {
			t.Errorf("%s first sends %s; want a dry run of %s}", c.path, got, c.request)
		}
		finished(b, b.post(c.path, append(c.fields, confirmField, "/guests")...))
		if got := strings.Join(daemon.All(), "\n"); !strings.Contains(got, c.request+"}") {
			t.Errorf("the confirmation of %s does not send %s}:\n%s", c.path, c.request, got)
		}
	}
}

func TestOperationsReportTheirVerdict(t *testing.T) {
	h, _ := withDaemon(t)
	api.Handle(h.mux, api.VerifyBackup,
		func(_ context.Context, _ api.Caller, r api.BackupRequest, send func(api.Progress)) error {
			send(api.Progress{Text: "verified", Final: true,
				Record: "host-a-abcd-7", Outcome: string(r.Copy)})
			return nil
		})
	b := h.logIn(api.Operator)
	drill := func(guest string) response {
		return finished(b, b.post("/drills/run", "kind", "move", "target", guest, confirmField, "/"))
	}
	passed := drill("main1").want(http.StatusOK, "Finished.", "host-a-abcd-1")
	b.awaitText(b.events(passed.Path), "guest main1 moves")
	drill("main2").want(http.StatusOK, "The drill failed").lacks("Finished.")
	b.get("/operations").want(http.StatusOK, "Drill move main1", "Failed")
	finished(b, b.post("/backups/verify", "copy", "passed")).want(http.StatusOK, "Finished.", "host-a-abcd-7")
	finished(b, b.post("/backups/verify", "copy", "failed")).lacks("Finished.")
}

func TestOldDataIsNotShownAsHealthy(t *testing.T) {
	v := sampleView()
	v.Health = []api.HostHealth{{Host: "host-a", Report: health.Report{State: health.OK}}}
	v.Streams = []api.GuestStreams{{Guest: "main1", ReadyToTrip: true, Streams: []api.StreamStatus{{State: "on-time"}}}}
	for name, texts := range map[string][]string{
		"guests": {"Running"}, "guest": {"main1 is", "On time"}, "health": {"healthy"},
		"streams": {"Able to trip", "On time"},
	} {
		for _, fresh := range []bool{true, false} {
			page, err := execute(name, "main",
				frame{View: &v, Fresh: fresh, Data: guestPage{Guest: v.Guests[1], Streams: v.Streams}})
			for _, text := range append(texts, "symbol fine") {
				if err != nil || strings.Contains(page, text) != fresh {
					t.Errorf("%s (fresh: %v) contains %q: %v, %v", name, fresh, text, !fresh, err)
				}
			}
		}
	}
}

func TestFindingIsAccepted(t *testing.T) {
	h := newHarness(t)
	api.Handle(h.mux, api.AcceptFinding,
		func(_ context.Context, by api.Caller, r api.AcceptRequest) (api.Accepted, error) {
			return api.Accepted{Text: fmt.Sprint(by.Name, r)}, nil
		})
	h.logIn(api.Operator).post("/health/accept", "host", "host-a", "component", "fan", "rule", "r", "withdraw", "on").
		want(http.StatusOK, "operator{host-a fan r true false}")
}

func TestRecordsAreExportedUnchanged(t *testing.T) {
	h := newHarness(t)
	record := envelopeOf(t, evidence.Record{Number: 1, Kind: evidence.Move})
	serveRecords(h, record, record)
	line, err := json.Marshal(record)
	if err != nil {
		t.Fatal(err)
	}
	b := h.logIn(api.Viewer)
	for range maxTransfers + 1 { // a finished download frees its slot
		one := b.get("/export-records?id=host-a-abcd-1").want(http.StatusOK)
		if one.Body != string(line)+"\n" || !strings.Contains(one.Header.Get("Content-Disposition"), "abcd-1.jsonl") {
			t.Errorf("the download is %q with the header %v; want %s", one.Body, one.Header, line)
		}
	}
	if all := b.get("/export-records"); strings.Count(all.Body, "\n") != 2 {
		t.Errorf("the download of all records is %q; want 2 lines", all.Body)
	}
	b.get("/export-records?id=%22x").want(http.StatusNotFound)
}

func TestAuditSearch(t *testing.T) {
	h := newHarness(t)
	api.Handle(h.mux, api.ListAudit,
		func(_ context.Context, _ api.Caller, r api.AuditRequest) ([]api.HostTrail, error) {
			own := api.HostTrail{Host: "host-a"}
			for at := int64(150); at > 0; at-- {
				if r.UntilMs == 0 || at <= r.UntilMs {
					own.Entries = append(own.Entries,
						trail.Entry{TimeMs: at, Action: fmt.Sprint(r.User, "-", at, "-", r.SinceMs)})
				}
			}
			if r.User == "eve" {
				own.Problems = []string{"entry 7 was changed"}
			}
			return []api.HostTrail{own}, nil
		})
	b := h.logIn(api.SecurityAuditor)
	b.get("/audit?user=kim&since=1970-01-02").want(http.StatusOK, "trail is intact", "kim-51-86400000", "before=51").
		lacks("kim-50-")
	b.get("/audit?user=kim&before=51").want(http.StatusOK, "kim-51-", "kim-1-").lacks("kim-52-", "Older entries")
	b.get("/audit?user=eve").want(http.StatusOK, "not verified", "DAMAGED: entry 7").lacks("is intact")
	b.get("/audit?until=soon").want(http.StatusBadRequest)
}

func TestDocumentationHasTheRemedyOfEveryAlarm(t *testing.T) {
	b := newHarness(t).logIn(api.Viewer)
	alarms := b.get("/docs/reference/alarms").want(http.StatusOK)
	ids := []api.AlarmID{api.HardwareAlarm("host-a", plan.Finding{Rule: health.Rules[0].Name}).ID}
	for _, a := range api.AlarmCatalogue {
		ids = append(ids, a.ID)
	}
	for _, id := range ids {
		path, anchor, _ := strings.Cut(remedyURL(id), "#")
		if path != alarms.Path || !strings.Contains(alarms.Body, `<tr id="`+anchor+`">`) {
			t.Errorf("the remedy of %s is at %s, which does not exist", id, remedyURL(id))
		}
	}
	b.get("/docs/").want(http.StatusOK, `href="/docs/howto/alarms"`)
	if image := b.get("/docs/images/site.svg").want(http.StatusOK); image.Header.Get("Content-Type") != "image/svg+xml" {
		t.Errorf("an image has the header %v", image.Header)
	}
	for _, path := range []string{"/docs/howto", "/docs/docs.go", "/docs/..%2fmain", "/docs/images/..%2findex.md"} {
		b.get(path).want(http.StatusNotFound)
	}
}
