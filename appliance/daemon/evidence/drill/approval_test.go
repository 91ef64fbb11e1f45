package drill

import (
	"errors"
	"testing"

	"bumpless/appliance/api"
)

func TestDrillIsApprovedOnceByAnotherUser(t *testing.T) {
	var a Approvals
	anna, ben := api.Caller{Name: "anna", Role: api.Operator}, api.Caller{Name: "ben", Role: api.Operator}
	refused := func(who string, err error, code string) {
		t.Helper()
		if r := (*api.Refusal)(nil); !errors.As(err, &r) || r.Code != code {
			t.Errorf("%s: %v; want it refused as %s", who, err, code)
		}
	}
	w := a.Ask("first", anna, api.DrillRequest{Kind: "move", Target: "main1"})
	_, err := a.Lookup("0", ben)
	refused("an unknown ID", err, "not-found")
	_, err = a.Lookup(w.ID, api.Caller{Name: "anna", Role: api.Engineer})
	refused("anna with another role", err, "not-approved")
	found, err := a.Lookup(w.ID, ben)
	if err != nil || found.Request.Target != "main1" {
		t.Fatalf("Lookup() = %+v, %v; want anna's drill", found, err)
	}
	if err := a.Approve(w, ben); err != nil {
		t.Fatal(err)
	}
	if by := <-w.Approved; by != ben {
		t.Errorf("approved by %+v; want ben", by)
	}
	refused("a second approval", a.Approve(w, ben), "not-found")

	late := a.Ask("late", anna, api.DrillRequest{Kind: "move", Target: "main1"})
	a.End(late)
	refused("an approval that comes too late", a.Approve(late, ben), "not-found")
}
