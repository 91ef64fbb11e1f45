package control

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/monitor/alarm/annunciator"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
)

func TestAlarmsReflectLeaseRaftAndClusterState(t *testing.T) {
	sick := func(rule string, state plan.HealthState) []api.Alarm {
		return []api.Alarm{api.HardwareAlarm("b", plan.Finding{Rule: rule, Component: "x", State: state})}
	}
	guest := func(budgetMs int, phase replicated.Phase) []api.Alarm {
		s := replicated.NewState()
		s.Guests["g"] = replicated.Guest{GuestSpec: replicated.GuestSpec{Name: "g", BudgetMs: budgetMs}}
		s.Moves["g"] = replicated.Move{Phase: phase}
		return stateAlarms(s, agent.Timing{Lease: 3 * time.Second})
	}
	refused := api.Versions{Running: "1", Refused: []string{"2", "3"}}
	latched, _ := replicated.Apply(replicated.NewState(), replicated.Command{LatchAlarm: &replicated.LatchAlarm{
		Key:  replicated.AlarmKey{ID: string(api.AlarmUpdateFellBack), Host: "a", Component: "2"},
		AtMs: 1,
	}})
	for _, tt := range []struct {
		name   string
		alarms []api.Alarm
		want   []string
	}{
		{"lease held", leaseAlarms(agent.Summary{Leased: true, LeaseRefused: "earlier"}), nil},
		{"lease refused", leaseAlarms(agent.Summary{LeaseRefused: "removed"}), []string{"urgent host.blocked "}},
		{"healthy log", raftAlarms(raftlog.Health{}, "a"), nil},
		{"no leader", raftAlarms(raftlog.Health{Waiting: "x"}, ""),
			[]string{"urgent site.no-leader ", "high raft.waiting "}},
		{"joining", raftAlarms(raftlog.Health{Waiting: "x", Disk: "x"}, "a"),
			[]string{"high raft.waiting ", "high host.state-disk cluster-state"}},
		{"degraded", sick("fan", plan.Degraded), []string{"low hardware.fan b/x"}},
		{"degraded LAN", sick("lan_link", plan.Degraded), []string{"high hardware.lan_link b/x"}},
		{"failing", sick("nvme_damage", plan.Failing), []string{"high hardware.nvme_damage b/x"}},
		{"moving", guest(300, replicated.Ready), nil},
		{"in doubt", guest(300, replicated.InDoubt), []string{"urgent guest.in-doubt g"}},
		{"long budget", guest(5000, ""), []string{"low guest.budget-too-long g"}},
		{"rollbacks", newRollbacks(latched, "a", refused), []string{"high update.fell-back a/3"}},
	} {
		var got []string
		for _, a := range tt.alarms {
			got = append(got, fmt.Sprint(a.Priority, " ", a.ID, " ", a.Subject))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: alarms = %q; want %q", tt.name, got, tt.want)
		}
	}
}

func TestSelectAlarms(t *testing.T) {
	entry := func(id api.AlarmID, subject api.Subject) annunciator.Entry {
		return annunciator.Entry{Alarm: api.NewAlarm(id, subject, "")}
	}
	list := []annunciator.Entry{
		entry(api.AlarmGroupUnprotected, api.Subject{Group: "bay"}),
		entry(api.AlarmBridgeSetup, api.Subject{Host: "a", Component: "br0"}),
		entry(api.AlarmBridgeSetup, api.Subject{Host: "b", Component: "br0"}),
		entry(api.AlarmGuestDown, api.Subject{Guest: "g"}),
		entry(api.AlarmFrontendFailed, api.Subject{Host: "a"}),
		entry(api.AlarmFrontendFailed, api.Subject{Host: "a", Component: "web"}),
	}
	list[2].Shelved, list[3].HiddenBy = &api.Handling{}, "x"
	delays := api.AlarmBridgeSetup
	for _, tt := range []struct {
		action  replicated.AlarmAction
		request api.HandleAlarmsRequest
		want    string // the expected subjects of the alarms, or the expected error code
	}{
		{replicated.Acknowledge, api.HandleAlarmsRequest{All: true}, "bay a a a"},
		{replicated.Shelve, api.HandleAlarmsRequest{ID: api.AlarmFrontendFailed, Subject: "a"}, "a"},
		{replicated.Shelve, api.HandleAlarmsRequest{ID: delays, Subject: "a", Exact: true}, "not-found"},
		{replicated.Shelve, api.HandleAlarmsRequest{ID: delays, Exact: true}, "not-found"},
		{replicated.Acknowledge, api.HandleAlarmsRequest{ID: delays}, "a b"},
		{replicated.Acknowledge, api.HandleAlarmsRequest{ID: delays, Subject: "b/br0"}, "b"},
		{replicated.Acknowledge, api.HandleAlarmsRequest{ID: api.AlarmGuestDown, Subject: "g"}, "g"},
		{replicated.Acknowledge, api.HandleAlarmsRequest{ID: delays, Subject: "c"}, "not-found"},
		{replicated.Acknowledge, api.HandleAlarmsRequest{}, "not-found"},
		{replicated.Shelve, api.HandleAlarmsRequest{ID: delays, Subject: "a"}, "a"},
		{replicated.Shelve, api.HandleAlarmsRequest{All: true}, "malformed"},
		{replicated.Shelve, api.HandleAlarmsRequest{ID: api.AlarmGroupUnprotected}, "not-allowed"},
		{replicated.Shelve, api.HandleAlarmsRequest{ID: api.AlarmGuestRunsTwice}, "not-allowed"},
		{replicated.Unshelve, api.HandleAlarmsRequest{ID: delays}, "b"},
	} {
		c, err := selectAlarms(list, tt.action, tt.request)
		var got []string
		for _, a := range c.Alarms {
			got = append(got, a.Key.Host+a.Key.Group+a.Key.Guest)
		}
		if refusal, ok := errors.AsType[*api.Refusal](err); ok {
			got = append(got, refusal.Code)
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("selectAlarms(%s, %+v) = %q; want %q", tt.action, tt.request, got, tt.want)
		}
	}
}

func TestAComponentSelectsTheAlarmsOfItsCauses(t *testing.T) {
	list := []annunciator.Entry{{Alarm: api.NewAlarm(api.AlarmBridgeDelays, api.Subject{Host: "a", Component: "br0"}, "")}}
	for subject, want := range map[string]int{"br0": 1, "a/br0": 1, "a/br0/delays": 1, "br": 0, "b/br0": 0} {
		r := api.HandleAlarmsRequest{ID: api.AlarmBridgeSetup, Subject: subject}
		if c, _ := selectAlarms(list, replicated.Acknowledge, r); len(c.Alarms) != want {
			t.Errorf("the subject %q selects %d alarms; want %d", subject, len(c.Alarms), want)
		}
	}
}
