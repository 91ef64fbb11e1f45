package control

import (
	"fmt"
	"slices"
	"testing"

	"bumpless/appliance/api"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
)

func TestAlarmsReflectLeaseRaftAndClusterState(t *testing.T) {
	sick := func(host, rule string, state plan.HealthState) replicated.State {
		health := plan.Health{State: state, Findings: []plan.Finding{{Rule: rule, Component: "x", State: state}}}
		return replicated.State{Hosts: map[string]replicated.Host{host: {Name: host, Health: health}}}
	}
	for _, tt := range []struct {
		name   string
		alarms []api.Alarm
		want   []string
	}{
		{"lease held", leaseAlarms(agent.View{Leased: true, LeaseRefused: "earlier"}), nil},
		{"lease refused", leaseAlarms(agent.View{LeaseRefused: "removed"}), []string{"urgent host.no-lease "}},
		{"healthy log", raftAlarms(raftlog.Health{}, "a"), nil},
		{"no leader", raftAlarms(raftlog.Health{Waiting: "x"}, ""), []string{"urgent site.no-leader "}},
		{"joining", raftAlarms(raftlog.Health{Waiting: "x", Disk: "x"}, "a"),
			[]string{"high raft.waiting ", "high raft.disk "}},
		{"own hardware", stateAlarms(sick("a", "fan", plan.Degraded), "a"), nil},
		{"degraded", stateAlarms(sick("b", "fan", plan.Degraded), "a"), []string{"low hardware.fan b/x"}},
		{"degraded LAN", stateAlarms(sick("b", "lan_link", plan.Degraded), "a"),
			[]string{"high hardware.lan_link b/x"}},
		{"failing", stateAlarms(sick("b", "nvme_damage", plan.Failing), "a"),
			[]string{"high hardware.nvme_damage b/x"}},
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
