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

// healthWait is how long a new version has to come up and to rejoin its site. Then the
// host restarts into the version before, by itself. Only releases that are built for
// tests have another one (faults.go).
var healthWait = 5 * time.Minute

const healthPoll = 2 * time.Second

// bless tells the firmware that this version is good, once it is.
func (m *machine) bless(ctx context.Context) {
	running := runningVersion()
	state, err := efivars.Load(efivars.Dir)
	if err != nil || running == "" {
		m.log.Warn("versions: this host takes no updates", "error", err)
		return
	}
	trial := state.Trial == running
	if trial {
		m.log.Info("versions: this one is on trial", "version", running, "good", state.Good)
	}
	for end := time.Now().Add(healthWait); ; {
		problem := m.unhealthy(ctx, trial)
		if problem == "" {
			break
		}
		if trial && time.Now().After(end) {
			m.log.Error("versions: the health check failed, and the version before starts", "version", running, "problem", problem)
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
	m.log.Info("versions: this one is good", "version", running, "last_run_ended_by", state.Ended, "error", err)
}

// unhealthy says what is wrong with this version on this host, "" when nothing is. A
// version on trial has to take part in its site; of a good one that is no fault: the
// others may be away.
func (m *machine) unhealthy(ctx context.Context, trial bool) string {
	if trial && m.problem != nil { // the version before may be able to open it
		return "data partition: " + m.problem.Error()
	}
	if _, err := readConfig(configFile); err != nil {
		return "" // not set up: the console is all there is
	}
	site, host, err := belongs()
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
		return "the host reaches no leader"
	case host.Role == config.Server && s.LeaseLeftS <= 0:
		return "the host has no lease"
	}
	return ""
}

// runningVersion stands on the signed command line.
func runningVersion() string {
	b, _ := os.ReadFile("/proc/cmdline") // always there
	for _, word := range strings.Fields(string(b)) {
		if version, ok := strings.CutPrefix(word, disk.VersionOption); ok {
			return version
		}
	}
	return ""
}
