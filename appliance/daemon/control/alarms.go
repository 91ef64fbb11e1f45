package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
)

// alarmInterval bounds the error in the start time of an alarm that follows from the cluster state.
const alarmInterval = 500 * time.Millisecond

// WatchAlarms updates the alarms that follow from the lease, the Raft log and the cluster state, until ctx ends.
func (b *Backend) WatchAlarms(ctx context.Context) {
	for clock.Pause(ctx, alarmInterval) {
		b.refreshAlarms()
	}
}

func (b *Backend) refreshAlarms() {
	b.alarmsMu.Lock() // an older snapshot must not replace a newer one
	defer b.alarmsMu.Unlock()
	a := b.Loop.Snapshot()
	b.Alarms.Set("cluster state", slices.Concat(
		leaseAlarms(a.View(clock.Now())),
		raftAlarms(b.Raft.Health(), b.Raft.Leader()),
		stateAlarms(a.State(), b.Self),
	)...)
}

// hostAlarm returns an alarm about this host, or nil if text is empty.
func hostAlarm(id api.AlarmID, prefix, text string) []api.Alarm {
	if text == "" {
		return nil
	}
	return []api.Alarm{api.NewAlarm(id, api.Subject{}, prefix+text)}
}

func leaseAlarms(view agent.View) []api.Alarm {
	if view.Leased {
		return nil
	}
	return hostAlarm(api.AlarmNoLease, "no lease: ", view.LeaseRefused)
}

func raftAlarms(h raftlog.Health, leader string) []api.Alarm {
	waiting := api.AlarmRaftWaiting
	if leader == "" {
		waiting = api.AlarmNoLeader
	}
	return slices.Concat(
		hostAlarm(waiting, "", h.Waiting),
		hostAlarm(api.AlarmRaftDisk, "", h.Disk),
		hostAlarm(api.AlarmRaftSetAside, "", h.SetAside),
		hostAlarm(api.AlarmRaftOtherSite, "", h.OtherSite),
		hostAlarm(api.AlarmRaftRelease, "", h.Release),
	)
}

// stateAlarms returns the alarms for paused guests and for the hardware of other hosts.
// The alarms for the hardware of self come from its own sensors, which need no quorum.
func stateAlarms(s replicated.State, self string) (alarms []api.Alarm) {
	for _, h := range s.Hosts {
		for _, f := range h.Health.Findings {
			if h.Name != self && f.State.Bad() {
				alarms = append(alarms, api.HardwareAlarm(h.Name, f))
			}
		}
	}
	for _, g := range s.Guests {
		if g.Paused() {
			text := fmt.Sprintf("guest %s was paused by %s: `bumpless unpause %[1]s` resumes it", g.Name,
				g.Pause.By.Name)
			a := api.NewAlarm(api.AlarmGuestPaused, api.Subject{Guest: g.Name}, text)
			a.SinceMs = g.Pause.By.AtMs
			alarms = append(alarms, a)
		}
	}
	return alarms
}
