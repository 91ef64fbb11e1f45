package monitor

import (
	"context"
	"fmt"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

// Clock is an alarm.Source that reports a clock that the site's NTP servers do not synchronise. The hardware monitor
// reports the problems of PTP.
type Clock struct {
	Config       *config.Live
	Synchronised func() bool
}

// Name implements Source.
func (Clock) Name() string { return "clock" }

// Read implements Source.
func (c Clock) Read(context.Context) ([]api.Alarm, error) {
	servers := c.Config.Current().NTPServers()
	if len(servers) == 0 || c.Synchronised() {
		return nil, nil
	}
	return []api.Alarm{api.NewAlarm(api.AlarmClockUnsynchronised, api.Subject{},
		fmt.Sprintf("the clock is not synchronised; the site's NTP servers are %s", strings.Join(servers, ", ")))}, nil
}
