package frontend

import (
	"context"
	"slices"

	"bumpless/appliance/api"
)

// Test is how far a test alarm has come in a front end.
type Test struct {
	Subject api.Subject      `json:"subject"`
	State   api.ChannelState `json:"state"`
	Detail  string           `json:"detail,omitempty"`
}

// Tests returns the subjects of the test alarms in view, which may be nil.
func Tests(view *api.View) (subjects []api.Subject) {
	if view == nil {
		return nil
	}
	for _, a := range view.Alarms {
		if a.ID == api.AlarmTest {
			subjects = append(subjects, a.Subject)
		}
	}
	return subjects
}

// reportTests reports each test alarm that arrives in a view as taken, until ctx ends.
func (v *Views) reportTests(ctx context.Context, report func(Test)) {
	for previous := (Snapshot{}); ; {
		next, more := v.Next(ctx, previous)
		if !more {
			return
		}
		for _, subject := range Tests(next.View) {
			if !slices.Contains(Tests(previous.View), subject) {
				report(Test{Subject: subject, State: api.ChannelTaken})
			}
		}
		previous = next
	}
}
