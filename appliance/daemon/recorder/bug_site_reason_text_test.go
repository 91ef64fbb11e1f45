//go:build knownbugs

// The kind of a signed record must not depend on free text.

package recorder

import (
	"testing"

	"bumpless/appliance/audit"
	"bumpless/ha/replicated"
)

// `bumpless move g b --reason "evacuate the room for painting"` is a planned move by a user.
func TestAUsersReasonDoesNotMakeAMoveAnEvacuation(t *testing.T) {
	byUser := func(s *replicated.State) { s.PastMoves[0].By = replicated.Requester{Name: "olga", Role: "OPERATOR"} }
	var w watch
	w.see(site(4, "a", 1), 0)
	events := w.see(site(6, "b", 2, moved("evacuate the room for painting"), byUser), 1)
	if len(events) != 1 || events[0].kind != audit.Move {
		t.Errorf("%d events, the first of kind %q; want one of kind %q", len(events), events[0].kind, audit.Move)
	}
}
