package replicated

import "testing"

func TestAHostSleepsAndIsWoken(t *testing.T) {
	leader := asHost("b")
	save := func(to Sleep) Command { return Command{By: leader, SaveHost: &SaveHost{Host: "c", To: to}} }
	request := func(on bool) Command {
		return Command{By: operator, SetMaintenance: &SetMaintenance{Host: "c", On: on}}
	}
	for _, tt := range []struct {
		name    string
		play    []Command
		code    Code // result of the last command
		service Service
		sleep   Sleep
		votes   bool
	}{
		{"off and on", []Command{save(Emptying), save(Asleep), save(Waking), save("")}, "", InService, "", true},
		{"it sleeps without a vote", []Command{save(Emptying), save(Asleep)}, "", Maintenance, Asleep, false},
		{"not before it is empty", []Command{save(Asleep)}, Stale, InService, "", true},
		{"a sleeping host is not in service at once", []Command{save(Emptying), save(Asleep), save("")}, Stale,
			Maintenance, Asleep, false},
		{"needed before it was empty", []Command{save(Emptying), save("")}, "", InService, "", true},
		{"an operator resumes it", []Command{save(Emptying), save(Asleep), request(false)}, "", Maintenance, Waking,
			true},
		{"an operator takes it out of service", []Command{save(Emptying), save(Asleep), request(true)}, "", Maintenance,
			"", true},
		{"the leader may not wake a host that an operator drained", []Command{request(true), save("")}, "", Maintenance,
			"", true},
		{"nor put that host to sleep", []Command{request(true), save(Emptying)}, Stale, Maintenance, "", true},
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
	state.Hosts["w2"] = Host{Name: "w2", Role: Witness, Service: InService, Level: 1}
	sleep := func(host string) {
		for _, to := range []Sleep{Emptying, Asleep} {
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
