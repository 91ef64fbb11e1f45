package control

import (
	"cmp"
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

// alarmInterval is how often alarms are derived from the cluster state. Their start times can be late by this much.
const alarmInterval = 500 * time.Millisecond

// WatchAlarms updates the alarms that follow from the lease, the Raft log and the cluster state, and logs each change
// of the site's alarms, until ctx ends.
func (b *Backend) WatchAlarms(ctx context.Context) {
	for clock.Tick(ctx, alarmInterval) {
		b.refreshMaintenanceAlarms()
		list := b.siteAlarms()
		b.Alarms.Log(list)
		b.Announce(alarmList(list, true).Alarms)
	}
}

func (b *Backend) refreshAlarms() {
	b.alarmsMu.Lock() // an older snapshot must not replace a newer one
	defer b.alarmsMu.Unlock()
	a, health := b.Loop.Snapshot(), b.Raft.Health()
	if health.SetAside != b.setAside {
		b.setAside = health.SetAside
		b.Alarms.Latch(api.NewAlarm(api.AlarmRaftSetAside, api.Subject{}, health.SetAside))
	}
	b.Alarms.Set("cluster state", slices.Concat(
		leaseAlarms(a.Summary(clock.Now())),
		raftAlarms(health, b.Raft.Leader()),
		stateAlarms(a.State(), b.Config.Current().Timing.Agent()),
		incompleteAlarm(a.State()),
		evenAlarm(a.State()),
	)...)
}

// hostAlarm returns an alarm about this host, or nil if text is empty.
func hostAlarm(id api.AlarmKind, prefix, text string) []api.Alarm {
	if text == "" {
		return nil
	}
	return []api.Alarm{api.NewAlarm(id, api.Subject{}, prefix+text)}
}

func leaseAlarms(summary agent.Summary) []api.Alarm {
	if summary.Leased {
		return nil
	}
	return hostAlarm(api.AlarmNoLease, "the host may not run guests: ", summary.LeaseRefused)
}

func raftAlarms(h raftlog.Health, leader string) []api.Alarm {
	noLeader := ""
	if leader == "" {
		noLeader = cmp.Or(h.Waiting, "the site has no leader")
	}
	return slices.Concat(
		hostAlarm(api.AlarmNoLeader, "", noLeader),
		hostAlarm(api.AlarmRaftWaiting, "", h.Waiting),
		hostAlarm(api.AlarmRaftDisk, "", h.Disk),
		hostAlarm(api.AlarmRaftOtherSite, "", h.OtherSite),
		hostAlarm(api.AlarmRaftRelease, "", h.Release),
	)
}

// stateAlarms returns the alarms for guests that are in doubt or cannot move with the site's timing.
func stateAlarms(s replicated.State, timing agent.Timing) (alarms []api.Alarm) {
	for _, g := range s.Guests {
		if m := s.Moves[g.Name]; m.Phase == replicated.InDoubt {
			alarms = append(alarms, api.NewAlarm(api.AlarmGuestInDoubt, api.Subject{Guest: g.Name}, fmt.Sprintf(
				"guest %s has left host %s, and host %s has not confirmed that it runs", g.Name, m.From, m.To)))
		}
		if timing.CoversStop(g.BudgetMs) != nil {
			alarms = append(alarms, api.NewAlarm(api.AlarmLeaseShort, api.Subject{Guest: g.Name},
				fmt.Sprintf("guest %s cannot be moved: its budget of %d ms is too long for the site's timing", g.Name, g.BudgetMs)))
		}
	}
	return alarms
}
