package doctor

import (
	"context"
	"slices"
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
	// The doctor examines one host, so it leaves out the faults inside other hosts. A test alarm is no fault.
	s.Alarms = slices.DeleteFunc(slices.Clone(s.Alarms), func(a api.Alarm) bool {
		return a.ID == api.AlarmTest || a.Subject.Host != "" && a.Subject.Host != s.Host &&
			a.ID != api.AlarmHostUnreachable && a.ID != api.AlarmLANPathLost
	})
	if s.Leader == "" {
		found = append(found, Finding{
			Severity: Critical,
			Summary:  "the hosts have no leader",
			Impact:   "no guest is started or moved, and leases expire",
			Remedy: "start the other hosts: more than half of all hosts must reach each other; " +
				"on a new site, run `bumpless init` once on one host",
		})
	}
	if a, active := s.Alarm(api.AlarmWatchdogWithheld); active {
		found = append(found, Finding{
			Severity: Critical,
			Summary:  a.Text,
			Impact:   "this host will be reset unless it gets a lease or the guests that need one stop",
			Remedy: remedy(
				"`bumpless status` and `journalctl -u bumpless`",
				"see `bumpless status`, and "+readLog),
		})
	}
	if role == config.Server && s.LeaseLeftS <= 0 {
		found = append(found, Finding{
			Severity: Critical,
			Summary:  "this host has no lease",
			Impact:   "the host starts no guest, and kills its running guests whose failover policy is auto",
			Remedy:   "check the findings about LANs, and `bumpless status` on the leader",
		})
	}
	for _, a := range s.Alarms {
		if a.ID != api.AlarmWatchdogWithheld {
			found = append(found, Finding{
				Severity: Warning,
				alarm:    true,
				topic:    alarmTopic(a),
				Summary:  "alarm " + a.Key().String() + ": " + a.Text,
			})
		}
	}
	return ifNone(found, fine("the daemon is running; the leader is %s", s.Leader))
}
