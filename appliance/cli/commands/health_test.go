package commands

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/watchdog/health"
)

func TestHealthMatchesGolden(t *testing.T) {
	since := time.Now().Add(-12 * time.Second)
	f := &apitest.Daemon{Hosts: []api.HostHealth{
		{Host: "host-a", AgeS: 3.6, Report: health.Report{State: health.Failing,
			Findings: []health.Finding{
				{
					Source:       "nvme",
					Component:    "nvme0",
					State:        health.Failing,
					Rule:         "nvme_damage",
					Summary:      "it can only be read",
					DisplayValue: "it can only be read",
					Since:        since,
					Remedy:       "exchange it",
				},
				{
					Source:       "hwmon",
					Component:    "CPU",
					State:        health.Degraded,
					Rule:         "temperature",
					Summary:      "temperature of 85 C or more",
					DisplayValue: "91 C",
					Since:        since,
				},
			},
			Healthy: []health.Finding{{
				Source:       "hwmon",
				Component:    "fan1",
				State:        health.OK,
				Rule:         "fan",
				DisplayValue: "fine",
			}},
			Sources: []health.SourceStatus{
				{Name: "nvme", TookMs: 0.5},
				{Name: "hwmon", TookMs: 2},
				{Name: "ptp", Absent: "not present here: no ptp4l runs"},
			}}},
		{Host: "host-b", Report: health.Report{State: health.Unknown}, Reason: "no answer"},
	}}
	text := ""
	for _, line := range []string{"host show", "host show host-a --all", "host show --json"} {
		out, errs, status := enterLine(f, strings.Fields(line)...)
		if strings.Contains(line, "json") {
			out = strings.ReplaceAll(out, since.Format(time.RFC3339Nano), "SINCE")
		}
		out = regexp.MustCompile(`for \d+s`).ReplaceAllString(out, "for 12s")
		text += "$ " + line + "\n" + out + errs
		if status != Failed {
			t.Errorf("%s = status %d; want %d", line, status, Failed)
		}
	}
	apitest.Golden(t, "health.txt", text)
	if _, _, status := enterLine(f, "host", "show", "--local"); status != Misused {
		t.Errorf("--local at the serial console = status %d; want a usage error", status)
	}
}
