package cli

import (
	"bytes"
	"errors"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/support/doctor"
)

func TestDoctorReportAndExitStatus(t *testing.T) {
	found := []api.Finding{
		{
			Check:    "watchdog",
			Severity: doctor.Critical,
			Summary:  "it does not exist",
			Impact:   "no reset",
			Remedy:   "load its driver",
		},
		{Check: "clock", Severity: doctor.NotChecked, Summary: "dates", Impact: "no answer"},
		{Check: "memory", Severity: doctor.OK, Summary: "enough"},
	}
	const want = `host-a of north: CRITICAL 1, warning 0, not checked 1, ok 1

CRITICAL       watchdog: it does not exist
               why: no reset
               do:  load its driver
not checked    clock: dates
               why: no answer
ok             memory: enough
`
	for i, status := range []int{commands.Failed, commands.Warned, commands.Done} {
		var out bytes.Buffer
		err := (&localCommands{&commands.Runner{Screen: &output.Screen{Out: &out}}}).showReport(doctor.Report{
			Site:     "north",
			Host:     "host-a",
			Findings: found[i:],
		})
		var e *commands.Ended
		if got := errors.As(err, &e); got != (status != commands.Done) || got && e.Status != status {
			t.Errorf("the status of %s = %v; want %d", found[i].Severity, err, status)
		}
		if i == 0 && out.String() != want {
			t.Errorf("the report is\n%s\nwant\n%s", &out, want)
		}
	}
}
