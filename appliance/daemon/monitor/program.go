package monitor

import (
	"context"
	"fmt"
	"os"
	"strings"

	"bumpless/appliance/api"
)

// Program is an alarm.Source that reports that the daemon's program file was replaced, as an upgrade of the package
// does.
type Program struct {
	Link    string // the daemon's /proc/PID/exe
	Release string
}

// Name implements Source.
func (Program) Name() string { return "program" }

// Read implements Source.
func (p Program) Read(context.Context) ([]api.Alarm, error) {
	target, err := os.Readlink(p.Link)
	path, replaced := strings.CutSuffix(target, " (deleted)") // proc_pid_exe(5)
	if !replaced {
		return nil, err
	}
	return []api.Alarm{api.NewAlarm(api.AlarmProgramReplaced, api.Subject{},
		fmt.Sprintf("%s was replaced or removed, and the daemon still runs version %s", path, p.Release))}, nil
}
