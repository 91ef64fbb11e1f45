package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/watchdog/health"
)

func TestLastContactsComeFromTheLeadersReport(t *testing.T) {
	silent := map[string]float64{"host-a": 42}
	for _, c := range []struct {
		name, leader string
		contacts     map[string]float64
		age          time.Duration
		want         float64 // 0 for unknown
	}{
		{"the leader knows", "host-b", silent, time.Second / 4, 42.25},
		{"a LAN is down", "host-b", silent, 2 * time.Second, 42.5},
		{"the leader hangs", "host-b", silent, 4 * time.Second, 0},
		{"the leader cannot be reached", "host-c", silent, 0, 0},
		{"the report is from before the election", "host-b", nil, 0, 0},
		{"no leader", "", silent, 0, 0},
		{"a negative time", "host-b", map[string]float64{"host-a": -1}, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newTestMember(t)
			report := api.AgedReport{HostReport: api.HostReport{ContactsS: c.contacts}, Age: c.age}
			m.Alarms.Receive(time.Now(), map[string]api.AgedReport{"host-b": report})
			if got, known := m.LastContacts(c.leader)["host-a"]; got != c.want || known != (c.want != 0) {
				t.Errorf("%s: last contact with host-a = %v, known %v; want %v", c.name, got, known, c.want)
			}
		})
	}
}

func TestOutdatedHealthIsUnknown(t *testing.T) {
	for _, c := range []struct {
		host                string
		pingAge, readingAge time.Duration
		want                health.State
	}{
		{"host-a", 0, time.Second, health.OK},
		{"host-a", 0, time.Minute, health.Unknown},
		{"host-b", time.Second, time.Second, health.OK},
		{"host-b", 4 * time.Second, 4 * time.Second, health.Unknown},
		{"host-b", 0, time.Minute, health.Unknown},
		{"host-c", 0, 0, health.Unknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, r := newTestMember(t), reading{health.Report{State: health.OK}, time.Now().Add(-c.readingAge)}
			m.Sensors = func() (health.Report, time.Time, bool) { return r.Report, r.at, true }
			m.readings.Store("host-b", r)
			m.Alarms.Receive(time.Now(), map[string]api.AgedReport{"host-b": {Age: c.pingAge}, "host-c": {}})
			if got := m.Health(c.host); got.State != c.want || (got.Reason == "") != (c.want == health.OK) {
				t.Errorf("%+v: Health() = %s, %q", c, got.State, got.Reason)
			}
		})
	}
}
