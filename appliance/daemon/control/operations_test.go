package control

import (
	"slices"
	"testing"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

func TestNameSelectsAnOperation(t *testing.T) {
	list := []api.Operation{
		{ID: "1@a", Subject: "main1", State: api.OperationRunning},
		{ID: "2@a", Subject: "main1", State: api.OperationFailed},
		{ID: "3@a", Subject: "main2", State: api.OperationFailed},
		{ID: "4@a", Subject: "main2", State: api.OperationSucceeded},
		{ID: "5@a", Subject: "scada", State: api.OperationRunning},
		{ID: "6@b", Subject: "scada", State: api.OperationRunning},
		{ID: "7@b", State: api.OperationRunning},
	}
	for id, want := range map[string]string{"main1": "1@a", "2@a": "2@a", "main2": "4@a", "scada": "", "": "", "x": ""} {
		if o, err := choose(slices.Clone(list), id); o.ID != want || (err == nil) != (want != "") {
			t.Errorf("choose(%q) = %q, %v; want %q", id, o.ID, err, want)
		}
	}
}

func TestStateOfTheLatestDrain(t *testing.T) {
	began := replicated.Event{Kind: replicated.EventHostDraining, Host: "a"}
	emptied := replicated.Event{Kind: replicated.EventHostDrained, Host: "a"}
	for _, tt := range []struct {
		host   replicated.Host
		events []replicated.Event
		want   api.OperationState
	}{
		{replicated.Host{Service: plan.InService}, nil, ""},
		{replicated.Host{Service: plan.Draining}, nil, api.OperationRunning},
		{replicated.Host{Service: plan.Maintenance}, nil, api.OperationSucceeded},
		{replicated.Host{Service: plan.InService}, []replicated.Event{began, emptied}, api.OperationSucceeded},
		{replicated.Host{Service: plan.InService}, []replicated.Event{began, emptied, began}, api.OperationCancelled},
	} {
		s := replicated.State{Hosts: map[string]replicated.Host{"a": tt.host}, Events: tt.events}
		o, drained := drainOperation(s, "a")
		if drained != (tt.want != "") || drained && o.State != tt.want {
			t.Errorf("drainOperation(%s, %v) = %s, %v; want %q", tt.host.Service, tt.events, o.State, drained, tt.want)
		}
	}
}
