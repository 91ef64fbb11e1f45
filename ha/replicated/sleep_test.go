package replicated

import (
	"bumpless/ha/plan"
	"testing"
)

func TestAHostSleepsAndIsWoken(t *testing.T) {
	leader := asHost("b")
	save := func(to plan.Sleep) Command { return Command{By: leader, SaveHost: &SaveHost{Host: "c", To: to}} }
	request := func(on bool) Command {
		return Command{By: operator, SetMaintenance: &SetMaintenance{Host: "c", On: on}}
	}
	for _, tt := range []struct {
		name    string
		play    []Command
		code    Code // result of the last command
		service plan.Service
		sleep   plan.Sleep
		votes   bool
	}{
		{"off and on", []Command{save(plan.Emptying), save(plan.Asleep), save(plan.Waking), save("")}, "",
			plan.InService, "", true},
		{"it sleeps without a vote", []Command{save(plan.Emptying), save(plan.Asleep)}, "", plan.Maintenance,
			plan.Asleep, false},
		{"not before it is empty", []Command{save(plan.Asleep)}, Stale, plan.InService, "", true},
		{"a sleeping host is not in service at once", []Command{save(plan.Emptying), save(plan.Asleep), save("")}, Stale,
			plan.Maintenance, plan.Asleep, false},
		{"needed before it was empty", []Command{save(plan.Emptying), save("")}, "", plan.InService, "", true},
		{"an operator resumes it", []Command{save(plan.Emptying), save(plan.Asleep), request(false)}, "",
			plan.Maintenance, plan.Waking,
			true},
		{"an operator takes it out of service", []Command{save(plan.Emptying), save(plan.Asleep), request(true)}, "",
			plan.Maintenance,
			"", true},
		{"the leader may not wake a host that an operator drained", []Command{request(true), save("")}, "",
			plan.Maintenance,
			"", true},
		{"nor put that host to sleep", []Command{request(true), save(plan.Emptying)}, Stale, plan.Maintenance, "", true},
	} {
		state := site(t).state
		var r Result
		for _, c := range tt.play {
			state, r = Apply(state, c)
		}
		if h := state.Hosts["c"]; r.Code != tt.code || h.Service != tt.service || h.Sleep != tt.sleep ||
			h.HasVote() != tt.votes {
			t.Errorf("%s: %q %s; the host is %s, %q, votes %v; want %q, %s, %q, %v",
				tt.name, r.Code, r.Text, h.Service, h.Sleep, h.HasVote(), tt.code, tt.service, tt.sleep, tt.votes)
		}
	}
}

// With four hosts awake the quorum is three, with or without a fifth vote. So the fifth host keeps its vote.
func TestSleeperKeepsAVoteThatCostsNothing(t *testing.T) {
	state := site(t).state.Clone()
	state.Hosts["w2"] = Host{Name: "w2", Role: Witness, Service: plan.InService, Level: 1}
	sleep := func(host string) {
		for _, to := range []plan.Sleep{plan.Emptying, plan.Asleep} {
			var r Result
			if state, r = Apply(state, Command{By: asHost("a"), SaveHost: &SaveHost{Host: host, To: to}}); !r.OK() {
				t.Fatal(r.Text)
			}
		}
	}
	if sleep("c"); !state.Hosts["c"].HasVote() {
		t.Error("one of five hosts sleeps without its vote; want it to keep the vote")
	}
	if sleep("b"); state.Hosts["b"].HasVote() || state.Hosts["c"].HasVote() {
		t.Error("two of five hosts sleep, and one has a vote; want three voters")
	}
}
