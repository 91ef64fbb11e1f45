package control

import (
	"encoding/json"
	"testing"

	"bumpless/appliance/api"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// stateOf returns a cluster state with the given servers, all in service.
func stateOf(hosts ...string) replicated.State {
	s := replicated.NewState()
	for _, name := range hosts {
		s.Hosts[name] = replicated.Host{Name: name, Role: replicated.Server, Service: plan.InService}
	}
	return s
}

func TestStatusListsAreNeverNull(t *testing.T) {
	hosts, guests := statusLists(replicated.NewState(), agent.Summary{}, nil)
	b, err := json.Marshal(api.Status{Hosts: hosts, Guests: guests})
	if err != nil {
		t.Fatal(err)
	}
	var fields map[string]any
	if err := json.Unmarshal(b, &fields); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"hosts", "guests"} {
		if list, ok := fields[name].([]any); !ok || len(list) != 0 {
			t.Errorf("%s of the status before the first host is known = %v; want []", name, fields[name])
		}
	}
}

func TestStatusShowsLeadersLastContacts(t *testing.T) {
	s := stateOf("host-a", "host-b")
	hosts, _ := statusLists(s, agent.Summary{}, map[string]float64{"host-a": 42})
	if hosts[0].LastContactS == nil || *hosts[0].LastContactS != 42 || hosts[1].LastContactS != nil {
		t.Errorf("hosts = %+v; want a last contact of 42 s for host-a, and none for host-b", hosts)
	}
}
