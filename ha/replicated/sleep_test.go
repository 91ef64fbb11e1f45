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
