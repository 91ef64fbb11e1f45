package control

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/guests/moves"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

func TestMoveResultIncludesFirstFrame(t *testing.T) {
	b := &Backend{Deps: Deps{Self: "host-a", Moves: &moves.Host{}}}
	b.Moves.Progress.Publish(api.Progress{
		Move:       "main1-4",
		Phase:      "first-frame",
		FirstFrame: &api.FirstFrame{Received: true, AfterMs: 23},
	})
	if got := b.firstFrame(context.Background(), replicated.Move{ID: "main1-4", To: "host-a"}); got == nil ||
		got.AfterMs != 23 {
		t.Errorf("firstFrame() = %+v; want 23 ms", got)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if got := b.firstFrame(ctx, replicated.Move{ID: "main1-5", To: "host-a"}); got != nil {
		t.Errorf("firstFrame() of a move of which nothing is known = %+v; want nil", got)
	}
}

func TestPreparingIsNotReportedAfterTheSourceHasBegun(t *testing.T) {
	m := replicated.Move{ID: "main1-4", Guest: "main1", From: "host-a", To: "host-b", Phase: replicated.Preparing}
	l := loop.New(agent.New(agent.Config{Self: "host-a", Role: replicated.Server, Timing: agent.DefaultTiming()},
		clock.Now()))
	l.Step(agent.StateChanged{State: replicated.State{Index: 1, Moves: map[string]replicated.Move{m.Guest: m}}})
	for _, want := range []string{"preparing", "stream"} {
		synctest.Test(t, func(t *testing.T) {
			b := &Backend{Deps: Deps{Self: "host-a", Loop: l, Moves: &moves.Host{}}}
			if want == "stream" {
				b.Moves.Progress.Publish(api.Progress{Move: m.ID, Phase: want})
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			var got []string
			_, err := b.followMove(ctx, m, func(p api.Progress) { got = append(got, p.Phase) })
			if !slices.Equal(got, []string{want}) {
				t.Errorf("followMove() sent %q and returned %v; want only %q", got, err, want)
			}
		})
	}
}

func TestDrainResultWarnsAboutQuorum(t *testing.T) {
	s := stateOf("host-a", "host-b", "witness")
	out := func(name string) {
		s.Hosts[name] = replicated.Host{Name: name, Role: replicated.Server, Service: plan.Maintenance}
	}
	status := api.Status{Host: "host-b", Paths: []api.HostPaths{
		{Host: "host-a", Paths: []api.PathStatus{{Up: true}}}, {Host: "witness", Paths: []api.PathStatus{{Up: false}}},
	}}
	for name := range s.Hosts {
		status.Hosts = append(status.Hosts, api.HostStatus{Name: name, Votes: true})
	}
	out("host-a")
	if got := drainResultMessage(s, status, s.Hosts["host-a"]); strings.Contains(got, "can be switched off") ||
		!strings.Contains(got, "only 1 of the 3 hosts would answer") {
		t.Errorf("drainResultMessage() with a dead witness = %q; want a reason not to switch the host off", got)
	}
	status.Paths[1].Paths[0].Up = true
	want := "host host-a runs no guest and can be switched off; no other host may fail until it is back"
	if got := drainResultMessage(s, status, s.Hosts["host-a"]); got != want {
		t.Errorf("drainResultMessage() = %q; want %q", got, want)
	}
	out("witness")
	got := drainResultMessage(s, status, s.Hosts["witness"])
	if strings.Contains(got, "can be switched off") ||
		!strings.Contains(got,
			"with host-a out of service too, 1 of 3 hosts would be left in service and 2 are needed") {
		t.Errorf("drainResultMessage() with host-a also drained = %q; want a reason not to switch the host off", got)
	}
}
