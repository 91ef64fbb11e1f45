package commands

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
)

func TestStartReportsStartError(t *testing.T) {
	s := apitest.Site
	s.Guests = []api.Guest{{
		Name:        "scada",
		WantRunning: true,
		Owner:       "host-a",
		MayRun:      []string{"host-a"},
		StartError:  "one of its disks is in use",
	}}
	f := &apitest.Daemon{Known: &s}
	out, errs, status := enterLine(f, "guest", "start", "scada")
	want := "guest scada does not start on host-a, which keeps retrying: one of its disks is in use"
	if status != Failed || !strings.Contains(out+errs, want) {
		t.Errorf("start = %d, %s%s; want %d, %q", status, out, errs, Failed, want)
	}
	out, _, status = enterLine(f, "guest", "list")
	if want := "guest scada does not start on host-a: one of its disks is in use"; status != Done ||
		!strings.Contains(out, want) {
		t.Errorf("guests = %d, %s; want %q", status, out, want)
	}
}

func TestAStopGivesTimeToShutDown(t *testing.T) {
	for line, want := range map[string]string{
		"guest stop main1 --no-wait":                 `guest/stop {"guest":"main1","grace_ms":180000`,
		"guest stop main1 --no-wait --timeout 10s":   `guest/stop {"guest":"main1","grace_ms":10000`,
		"guest restart main1 --no-wait --now":        `guest/restart {"guest":"main1"}`,
		"guest start main1":                          `guest/start {"guest":"main1"}`,
		"guest stop main1 --dry-run --timeout 10m0s": `"grace_ms":600000,"dry_run":true`,
	} {
		f := &apitest.Daemon{}
		out, errs, status := enterLine(f, strings.Fields(line)...)
		if asked := strings.Join(f.All(), "\n"); status != Done || !strings.Contains(asked, want) {
			t.Errorf("%s = %d, asked %s; want %s\n%s%s", line, status, asked, want, out, errs)
		}
	}
}
