package doctor

import (
	"context"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
)

// statusTimeout is the timeout of the status request to this host's daemon.
const statusTimeout = 3 * time.Second

func (m *machine) status(ctx context.Context) (api.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return api.GetStatus.Call(ctx, rpc.NewLocalClient(m.socket), api.Nothing{})
}

func (m *machine) checkDaemon(ctx context.Context) []Finding {
	s, err := m.status(ctx)
	if err != nil {
		found := []Finding{{
			Severity: Warning,
			Summary:  "this host's daemon does not answer",
			Impact:   "without it this host neither runs guests nor votes",
			Remedy: remedy(
				"`systemctl enable --now bumpless`; its log: `journalctl -u bumpless`",
				"the appliance restarts it by itself; to see why it fails, "+readLog),
		}}
		if m.self.Role == config.Server { // only the daemon compares the CPU flags
			found = append(found,
				notChecked("whether the servers' CPUs have the same flags", err, "start this host's daemon"))
		}
		return found
	}
	return evaluateStatus(m.self.Role, s)
}

func evaluateStatus(role string, s api.Status) (found []Finding) {
	if s.Leader == "" {
		found = append(found, Finding{
			Severity: Critical,
			Summary:  "the hosts have no leader",
			Impact:   "no guest is started or moved, and guests whose failover policy is auto stop",
			Remedy: "start the other hosts: more than half of all hosts must reach each other; " +
				"on a new site, repeat `bumpless site create`",
		})
	}
	if role == config.Server && s.LeaseLeftS <= 0 {
		found = append(found, Finding{
			Severity: Critical,
			Summary:  "this host may not run guests",
			Impact:   "the host starts no guest, and kills its running guests whose failover policy is auto",
			Remedy:   "check the findings about LANs, and `bumpless status` on the leader",
		})
	}
	return ifNone(found, fine("the daemon is running; the leader is %s", s.Leader))
}

func (m *machine) checkAlarms(ctx context.Context) []Finding {
	s, _ := m.status(ctx) // checkDaemon reports the error
	return evaluateAlarms(s)
}

// evaluateAlarms returns one finding that names the standing alarms, if there are any. The doctor examines one host, so
// it leaves out the faults inside other hosts.
func evaluateAlarms(s api.Status) []Finding {
	f := Finding{Severity: Warning, Impact: "each of them needs an operator", Remedy: "run `bumpless alarm list`"}
	var names []string
	for _, a := range s.Alarms {
		elsewhere := a.Subject.Host != "" && a.Subject.Host != s.Host
		if a.Is(api.AlarmTest) || elsewhere && !a.Is(api.AlarmHostUnreachable) && !a.Is(api.AlarmLANPathLost) {
			continue
		}
		if names = append(names, a.Key().String()); a.Is(api.AlarmWatchdogWithheld) {
			f.Severity, f.Impact = Critical, a.Text
		}
	}
	if len(names) == 0 {
		return nil
	}
	f.Summary = "these alarms stand: " + strings.Join(names, ", ")
	return []Finding{f}
}
