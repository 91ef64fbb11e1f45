package control

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

func TestADrainedHostCanBeSwitchedOffOnlyIfTheOthersAnswer(t *testing.T) {
	for _, c := range []struct {
		service   plan.Service
		leader    string
		witnessUp bool
		want      bool
		caution   string
	}{
		{plan.Maintenance, "a", true, true, "no other host may fail"},
		{plan.Maintenance, "a", false, false, "no quorum"},
		{plan.Maintenance, "", true, false, "no leader"},
		{plan.Draining, "a", true, false, ""},
	} {
		s := replicated.NewState()
		status := api.Status{Host: "a", Leader: c.leader, Paths: []api.HostPaths{
			{Host: "b", Paths: []api.PathStatus{{Up: true}}}, {Host: "w", Paths: []api.PathStatus{{Up: c.witnessUp}}},
		}}
		for name, service := range map[string]plan.Service{
			"a": plan.InService, "b": c.service, "w": plan.InService,
		} {
			s.Hosts[name] = replicated.Host{Name: name, Service: service}
			status.Hosts = append(status.Hosts, api.HostStatus{Name: name, Votes: true})
		}
		got := maintenance(s, status, nil)
		if len(got) != 1 || got[0].CanSwitchOff != c.want || !strings.Contains(got[0].Caution, c.caution) {
			t.Errorf("%+v: maintenance() = %+v", c, got)
		}
	}
}
