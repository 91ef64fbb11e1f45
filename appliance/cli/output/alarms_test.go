package output

import (
	"errors"
	"strings"
	"testing"

	"bumpless/appliance/api"
)

func TestCheckIsOneLineWithPluginStatus(t *testing.T) {
	low := api.NewAlarm(api.AlarmCertificateExpires, api.Subject{Host: "a"}, "soon |\nvery soon")
	urgent := api.NewAlarm(api.AlarmNoLeader, api.Subject{}, "no leader")
	urgent.Acknowledged = &api.Handling{}
	for _, tt := range []struct {
		status api.Status
		err    error
		exit   int
		want   string
	}{
		{api.Status{Site: "s", Index: 1}, nil, 0, "BUMPLESS OK - site s has no alarms | urgent=0 high=0 low=0"},
		{api.Status{Site: "s", Index: 1, Alarms: []api.Alarm{low}}, nil, 1,
			"BUMPLESS WARNING - site s: certificate.validity a/expires: soon / very soon | urgent=0 high=0 low=1"},
		{api.Status{Site: "s", Alarms: []api.Alarm{urgent, low}}, nil, 2,
			"BUMPLESS CRITICAL - site s: site.no-leader: no leader (and 1 more) | urgent=1 high=0 low=1"},
		{api.Status{Host: "a"}, nil, 3, "BUMPLESS UNKNOWN - host a has no cluster state yet | urgent=0 high=0 low=0"},
		{api.Status{}, errors.New("one\ntwo"), 3, "BUMPLESS UNKNOWN - no status from the daemon: one two"},
	} {
		if got := CheckOf(tt.status, tt.err); got.ExitStatus != tt.exit || got.String() != tt.want {
			t.Errorf("CheckOf() = %d, %q; want %d, %q", got.ExitStatus, got, tt.exit, tt.want)
		}
	}
}

func TestAlarmListShowsStateAndRemedy(t *testing.T) {
	a := api.NewAlarm(api.AlarmGuestRestarted, api.Subject{Guest: "main1"}, "it crashed")
	a.Latched, a.Count = true, 2
	var out strings.Builder
	PrintAlarms(&out, api.AlarmList{Alarms: []api.Alarm{a}, Shelved: 1})
	for _, want := range []string{
		"high guest.restarted main1, since", "(latched, 2 times)\n  it crashed\n", "remedy: Find the cause",
		"`bumpless alarm ack guest.restarted main1`", "0 hidden, 1 shelved",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("PrintAlarms() = %q; want %q in it", &out, want)
		}
	}
}
