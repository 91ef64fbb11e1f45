package api

import (
	"testing"

	"bumpless/watchdog/health"
)

func TestTheLastReportOfAnUnreachableHostIsNotItsHealth(t *testing.T) {
	v := View{Status: Status{Host: "a", Paths: []HostPaths{
		{Host: "b", Paths: []PathStatus{{}, {Up: true}}}, {Host: "c", Paths: []PathStatus{{}, {}}},
	}}}
	for _, host := range []string{"a", "b", "c"} {
		v.Health = append(v.Health, HostHealth{Host: host, Report: health.Report{State: health.OK}})
	}
	for host, want := range map[string]health.State{"a": health.OK, "b": health.OK, "c": health.Unknown, "d": health.Unknown} {
		if got := v.HealthOf(host).State; got != want {
			t.Errorf("HealthOf(%q) = %s; want %s", host, got, want)
		}
	}
}
