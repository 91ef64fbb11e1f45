package web

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/storage/backup"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/watchdog/health"
)

// This test checks the states of pages that a healthy site of the test bed does not have.
func TestE2ELongPagesWithFaultsAndFormsAreAccessible(t *testing.T) {
	b, v, daemon := openBrowser(t), largeSite(), &apitest.Daemon{}
	worn := health.Finding{
		Source: "nvme", Component: "nvme0", State: health.Degraded, Rule: "wear", Summary: "the disk is worn out",
		DisplayValue: "97 %", Unit: "%", Threshold: 90, Since: time.Now().Add(-time.Hour), Remedy: "replace the disk",
	}
	fan := health.Finding{Source: "ipmi", Component: "fan 2", State: health.Degraded, Rule: "fan", Summary: "it is slow"}
	v.Health = []api.HostHealth{
		{Host: "host-a", AgeS: 2, Report: health.Report{
			State: health.Degraded, Findings: []health.Finding{worn}, Accepted: []health.Finding{fan},
			Healthy: []health.Finding{fan}, Sources: []health.SourceStatus{{Name: "ipmi", Readings: 12, TookMs: 30}},
		}},
		{Host: "host-b", Report: health.Report{State: health.Unknown}, Reason: "the host does not answer"},
	}
	var err error
	v.Streams, err = daemon.Streams(t.Context(), api.StreamsRequest{})
	b.must(err)
	guest := &v.Guests[0]
	v.Streams[0].Guest, guest.Condition, guest.Reason = guest.Name, api.ConditionImpaired, "5 samples are missing"
	v.Alarms = append(v.Alarms, api.NewAlarm(api.AlarmDrillAwaitsApproval, api.Subject{Host: "host-a", Component: "k3"},
		"drill link host-b, requested by noor, waits for another user"))
	var view atomic.Pointer[api.View]
	view.Store(v)
	daemon.Known = &v.Status
	link, _ := serve(t, b, &view, func(mux *api.Mux) {
		daemon.Register(mux)
		respond(mux, api.GetVersions, api.Versions{Running: "1.1", Good: "1.1", Previous: "1.0", UpdatingTo: "1.2"})
		api.Handle(mux, api.ListCopies,
			func(_ context.Context, _ api.Caller, _ api.BackupRequest, send func(api.Copy)) error {
				send(api.Copy{Name: "000001-20260301T020000Z", Problem: "its index is damaged"})
				send(api.Copy{
					Name: "000002-20260302T020000Z", AtMs: v.AtMs, Bytes: 9e9, Guests: []string{"hmi"},
					Lacks: []string{"gateway"},
				})
				return nil
			})
		api.Handle(mux, api.OpenScreen,
			func(context.Context, api.Caller, api.GuestNameRequest) (func(io.ReadWriteCloser), error) {
				return func(c io.ReadWriteCloser) { io.Copy(io.Discard, c) }, nil
			})
	})
	b.must(b.LogInWithLink(link))
	for name, path := range map[string]string{
		"guests": "/guests", "guest": "/guests/" + guest.Name, "screen": "/guests/hmi/screen", "health": "/health",
		"console": "/guests/hmi/console", "streams": "/streams", "drills": "/drills", "backups": "/backups",
		"updates": "/updates", "add-guest": "/add-guest", "manual": "/docs/explanation/measurements",
		"remedy": "/docs/reference/alarms#backup.failed",
	} {
		b.open(path)
		_, err := b.Evaluate(`document.querySelectorAll("main details").forEach(d => d.open = true), ""`)
		b.must(err)
		b.checkOnPhone("faults-" + name)
	}
}

func respond[In, Out any](mux *api.Mux, e api.Endpoint[In, Out], out Out) {
	api.Handle(mux, e, func(context.Context, api.Caller, In) (Out, error) { return out, nil })
}

func TestE2ELongAnEngineerApprovesADrillAndBacksUp(t *testing.T) {
	b := openBrowser(t)
	_, key, err := backup.NewKey()
	b.must(err)
	c := e2e.StartCluster(t, testbed.ClusterOptions{
		QEMU: e2e.Program(e2e.FakeQEMU), Kernel: "/dev/null", Initrd: "/dev/null", Timing: testbed.DefaultTiming(),
		Policy: "bumpless", Hosts: []string{e2e.HostA, e2e.HostB, testbed.WitnessHost}, MarginMs: 30,
		NoSampledValues: true, Guests: []testbed.GuestOptions{testbed.FakeGuest(1, e2e.HostA)},
	}, withWebPage(t), func(o *testbed.ClusterOptions) {
		web, target := o.EditSite, t.TempDir()
		o.EditSite = func(text string) string {
			return web(text) + fmt.Sprintf("drill_approval_s: 120\nbackup: {public_keys: [%s], target: %s, exclude: [prot1]}\n",
				key, target)
		}
	})
	b.url = strings.TrimSuffix(linkTo(t, c).URL, "/")
	b.must(b.LogIn(b.url, "kim", password))
	b.await("The site is fully redundant.")

	drill, ended := api.DrillRequest{Kind: "failover", Target: "prot1", Force: true}, make(chan error)
	go func() {
		ended <- drill.Endpoint().Call(t.Context(), c.Client(e2e.HostB), drill, func(api.Progress) {})
	}()
	b.open("/drills")
	b.press("Approve…")
	b.check("drill-approval")
	b.press("Approve the drill")
	b.must(<-ended)
	b.must(b.Press("#recent tbody", "host-"))
	b.await("kim ENGINEER")
	b.must(b.Type("[name=text]", "witnessed by the <utility>"))
	b.press("Add the note")
	b.await("witnessed by the <utility>")
	b.must(b.AwaitTrue(`document.querySelector("[aria-labelledby=notes] time")`))
	b.checkOnPhone("record")

	b.open("/backups")
	b.press("Back up now…")
	b.press("Write the backup")
	b.await("Finished.")
	b.press("Go back")
	b.press("Verify")
	b.await("Finished.")
	b.check("backup-verified")
}
