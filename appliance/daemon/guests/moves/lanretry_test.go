package moves

import (
	"testing"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

func TestMoveIsRetriedOnceAfterLANFailure(t *testing.T) {
	type all struct {
		state  replicated.State
		move   replicated.Move
		result migratorapi.Result
	}
	for _, c := range []struct {
		name   string
		change func(a *all)
		want   bool
	}{
		{"a LAN died", func(*all) {}, true},
		{"the move is not marked finished yet", func(a *all) { a.state.PastMoves = nil }, false},
		{"it was refused", func(a *all) { a.result.Outcome = migratorapi.Refused }, false},
		{"the guest was stopped", func(a *all) { a.result.Outcome = migratorapi.RolledBack }, false},
		{"it was not the link", func(a *all) { a.result.LinkBroke = false }, false},
		{"it is the second try", func(a *all) { a.move.Retry = true }, false},
		{"the reason reads like a retry", func(a *all) { a.move.Reason = "again over the LAN that is left: x" }, true},
		{"a drain", func(a *all) { a.move.By.Role = replicated.RoleHost }, false},
		{"the guest is to stop", func(a *all) { a.state.Guests["g"] = replicated.Guest{} }, false},
		{"another move was requested meanwhile", func(a *all) {
			g := a.state.Guests["g"]
			g.LastMove = "g-9"
			a.state.Guests["g"] = g
		}, false},
	} {
		a := all{
			move: replicated.Move{
				ID:    "g-4",
				Guest: "g",
				From:  "host-a",
				To:    "host-b",
				Epoch: 4,
				Cause: "user",
				By:    replicated.Requester{Name: "jo", Role: "OPERATOR"},
			},
			result: migratorapi.Result{Outcome: migratorapi.Failed, LinkBroke: true},
		}
		ended := a.move
		ended.Phase, ended.Outcome = replicated.Finished, plan.Failed
		g := replicated.Guest{Owner: "host-a", Epoch: 4, LastMove: "g-4", WantRunning: true}
		g.Name = "g"
		a.state = replicated.State{Guests: map[string]replicated.Guest{"g": g}, PastMoves: []replicated.Move{ended}}
		c.change(&a)
		got, ok := retryOverOtherLAN(a.state, a.move, a.result)
		if ok != c.want {
			t.Errorf("%s: tried again: %v; want %v", c.name, ok, c.want)
		}
		if b := got.BeginMove; ok &&
			(b.ID != "g-5" || b.To != "host-b" || b.Epoch != 4 || !b.Retry || b.Cause != a.move.Cause ||
				b.Reason != a.move.Reason || got.By != a.move.By) {
			t.Errorf("%s: %+v by %+v; want move g-5 to host-b by jo", c.name, *b, got.By)
		}
	}
}
