package system

import (
	"context"
	"os"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/image/disk"
	"bumpless/image/efivars"
	"bumpless/image/slot"
)

// healthTimeout is how long a newly installed version has to start and rejoin its site. After that, the host reboots
// into the previous version. Only test builds change it; see faults.go.
var healthTimeout = 5 * time.Minute

const healthPoll = 2 * time.Second

// markGood waits until the running version is healthy and then marks it as good in the EFI variables. If a newly
// installed version does not become healthy in time, markGood reboots into the previous version.
func (m *machine) markGood(ctx context.Context) {
	running := runningVersion()
	state, err := efivars.Load(efivars.Dir)
	if err != nil || running == "" {
		m.log.Warn("cannot read the version state; updates are not possible on this host", "error", err)
		return
	}
	m.keepFallback(state.Good)
	trial := state.Trial == running
	if trial {
		m.log.Info("the running version is new and must pass a health check to be kept",
			"version", running, "good", state.Good)
	}
	for end := time.Now().Add(healthTimeout); ; {
		problem := m.healthProblem(ctx, trial)
		if problem == "" {
			break
		}
		if trial && time.Now().After(end) {
			m.log.Error("the new version failed its health check; rebooting into the previous version", "version",
				running, "problem", problem)
			m.restart(slot.Unhealthy)
			return
		}
		select {
		case <-time.After(healthPoll):
		case <-ctx.Done():
			return
		}
	}
	if state, err = efivars.Load(efivars.Dir); err == nil {
		err = efivars.Save(efivars.Dir, state.Healthy(running))
	}
	if err == nil && trial {
		m.keepFallback(running)
	}
	m.log.Info("the running version passed its health check", "version", running, "last_run_ended_by",
		state.Ended, "error", err)
}

// keepFallback calls setFallback. A failure raises an alarm.
func (m *machine) keepFallback(good string) {
	m.report(api.AlarmNoFallback, "this host may start a rejected version if its firmware loses its variables",
		setFallback(good))
}

// healthProblem returns why the running version is unhealthy, or "" if it is healthy. A newly installed version (trial
// is true) must also rejoin its site. A version that is already marked as good need not, because the other hosts may be
// down.
func (m *machine) healthProblem(ctx context.Context, trial bool) string {
	if trial && m.problem != nil { // the previous version may be able to open the data partition
		return "data partition: " + m.problem.Error()
	}
	if _, err := readConfig(configFile); err != nil {
		return "" // the host is not set up, so there is no daemon to check
	}
	site, host, err := loadSite()
	if err != nil {
		return err.Error()
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, err := api.GetStatus.Call(ctx, rpc.NewLocalClient(config.SocketPath(site)), api.Nothing{})
	switch {
	case err != nil:
		return err.Error()
	case !trial:
	case s.Leader == "":
		return "the host cannot reach a leader"
	case host.Role == config.Server && s.LeaseLeftS <= 0:
		return "the host is not in contact with the leader"
	}
	return ""
}

// runningVersion returns the version from the signed kernel command line, or "" if there is none.
func runningVersion() string {
	b, _ := os.ReadFile("/proc/cmdline") // always exists
	for _, word := range strings.Fields(string(b)) {
		if version, ok := strings.CutPrefix(word, disk.VersionOption); ok {
			return version
		}
	}
	return ""
}
