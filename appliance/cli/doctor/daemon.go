package doctor

import (
	"context"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
)

// serverTimeout for this host's own daemon.
const answerWait = 3 * time.Second

func (m *machine) checkDaemon(ctx context.Context) []Finding {
	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	s, err := api.GetStatus.Call(ctx, rpc.NewLocalClient(m.socket), api.Nothing{})
	if err != nil {
		found := []Finding{{Severity: Warning, Summary: "this host's daemon does not answer", Impact: "without it this host neither runs guests nor votes", Remedy: "`systemctl enable --now bumpless`; its log: `journalctl -u bumpless`"}}
		if m.self.Role == config.Server { // the daemon compares them, and warns
			found = append(found, notChecked("whether the servers' CPUs have the same flags", err, "start this host's daemon"))
		}
		return found
	}
	return judgeStatus(m.self.Role, s)
}

func judgeStatus(role string, s api.Status) (found []Finding) {
	if s.Leader == "" {
		found = append(found, Finding{Severity: Critical, Summary: "the hosts have no leader", Impact: "no guest is started or moved, and leases end", Remedy: "start the other hosts: more than half of all must reach each other; on a new site say `bumpless init` on one of them, once"})
	}
	if a, active := s.Alarm(api.AlarmWatchdogWithheld); active {
		found = append(found, Finding{Severity: Critical, Summary: a.Text, Impact: "this host will be reset", Remedy: "`bumpless status` and `journalctl -u bumpless`"})
	}
	if role == config.Server && s.LeaseLeftS <= 0 {
		found = append(found, Finding{Severity: Critical, Summary: "this host has no lease", Impact: "it may start no guest, and kills those that run, but for `when_isolated: run`", Remedy: "look at the findings about LANs, and at `bumpless status` of the leader"})
	}
	for _, a := range s.Alarms {
		if a.ID != api.AlarmWatchdogWithheld {
			found = append(found, Finding{Severity: Warning, topic: alarmTopic(a), Summary: "alarm " + string(a.ID) + " " + a.Subject.String() + ": " + a.Text})
		}
	}
	return ifNone(found, fine("the daemon runs; %s leads", s.Leader))
}
