package monitor

import (
	"testing"

	"bumpless/appliance/config"
)

func TestAnUnsynchronisedClockIsAnAlarmOnlyIfNTPIsConfigured(t *testing.T) {
	for _, c := range []struct {
		ntp                      []string
		ptp, synchronised, alarm bool
	}{
		{ntp: []string{"10.4.0.9"}, alarm: true},
		{ntp: []string{"10.4.0.9"}, synchronised: true},
		{ntp: []string{"10.4.0.9"}, ptp: true},
		{},
	} {
		var site config.Site
		site.Management.NTP, site.PTP.Client = c.ntp, c.ptp
		alarms, err := Clock{config.NewLive(site), func() bool { return c.synchronised }}.Read(t.Context())
		if err != nil || (len(alarms) > 0) != c.alarm {
			t.Errorf("%+v: Read() = %v, %v", c, alarms, err)
		}
	}
}
