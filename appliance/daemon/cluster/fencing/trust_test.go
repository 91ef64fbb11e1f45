package fencing

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/config"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/watchdog/fence"
)

const serverUUID, otherUUID = "4c4c4544-0042-3510-8051-b4c04f4e3132", "4c4c4544-0042-3510-8051-b4c04f4e3133"

func (fs *Fences) provesOff(t *testing.T) bool {
	fs.ReadPower(t.Context(), agent.ReadPower{Host: "host-b"})
	return fs.postedEvents()[0].(agent.FenceResult).Off
}

func TestBMCOfAnotherMachineIsNeverUsed(t *testing.T) {
	f := &fakeFence{power: fence.On, identity: fence.NewIdentity(otherUUID, "")}
	fs, d := newTestFences(t, f)
	fs.verify(t.Context(), d, fence.On)
	if r := d.read(t.Context()); r.Usable || !strings.Contains(r.Reason, otherUUID) {
		t.Errorf("read() = %+v; want an unusable device, and its UUID", r)
	}
	f.identity = fence.NewIdentity(serverUUID, "")
	fs.verify(t.Context(), d, fence.On)
	if r := d.read(t.Context()); !r.Usable || !r.Matched {
		t.Errorf("with the host's UUID, read() = %+v; want a usable, matched device", r)
	}
	f.identity = fence.NewIdentity(otherUUID, "") // the address passes to another BMC between two polls
	if err := fs.Switch(t.Context(), "host-b", false); err == nil || f.commands != 0 {
		t.Errorf("Switch() = %v after %d commands; want an error, and no command", err, f.commands)
	}
	f.identity = fence.NewIdentity(serverUUID, "")
	fs.verify(t.Context(), d, fence.On)
	f.identity, f.power = fence.NewIdentity(otherUUID, ""), fence.Off
	if fs.provesOff(t) {
		t.Error("the reading of another machine's BMC is a proof")
	}
}

func TestTrustSurvivesARestart(t *testing.T) {
	f := &fakeFence{power: fence.Off}
	fs, d := newTestFences(t, f)
	restarted := func(h config.Host) bool { return fs.loadTrust(fs.Config.Current().StateDir, h).flaw() == "" }
	fs.verify(t.Context(), d, fence.On)
	moved := d.host
	moved.Fence.Address = "10.9.0.3"
	if !restarted(d.host) || restarted(moved) {
		t.Errorf("after a restart, trusted = %v, and %v at another address; want true and false",
			restarted(d.host), restarted(moved))
	}
	fs.Survey = func(context.Context, string) agent.Survey { return agent.Survey{"witness": {Reached: true}} }
	if fs.provesOff(t) {
		t.Error("the reading is a proof although the witness reaches the host")
	}
	fs.Survey = func(context.Context, string) agent.Survey { return nil }
	if fs.provesOff(t) || restarted(d.host) {
		t.Error("a device that has read \"off\" for a running host is trusted again")
	}
}

func TestSleeperWithAVoteIsWokenWithoutALeader(t *testing.T) {
	for leader, want := range map[string]bool{"": true, "witness": false} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeFence{power: fence.Off}
			fs, _ := newTestFences(t, f)
			fs.Config.Current().Timing.LeaseMs = 3000
			state := replicated.NewState()
			state.Index = 1
			state.Hosts["host-b"] = replicated.Host{Sleep: plan.Asleep, KeepsVote: true}
			fs.Loop.Step(agent.StateChanged{State: state})
			fs.Leader = func() string { return leader }
			fs.Reachable = func(context.Context, string) bool { return false }
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			defer cancel()
			if err := fs.WakeForQuorum(ctx); err != nil || f.commands > 0 != want {
				t.Errorf("leader %q: WakeForQuorum() = %v after %d commands; want woken = %v", leader, err, f.commands, want)
			}
		})
	}
}
