package control

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// refreshMaintenanceAlarms updates the alarms about drains, standbys and the placement of guests. Only the leader
// raises the alarms that depend on which hosts are reachable.
func (b *Backend) refreshMaintenanceAlarms() {
	a := b.Loop.Snapshot()
	alarms := slices.Concat(sharingAlarms(a.Facts(clock.Now())), overdueAlarms(a.State(), time.Now()))
	if a.Summary(clock.Now()).Leader {
		f := b.facts(a)
		var cold []api.Alarm
		cold, b.coldStandbys = b.coldStandbys.alarms(b.standbys(a.State(), f), clock.Now())
		alarms = slices.Concat(alarms, cannotLoseAlarms(f), lackAlarms(a.State()), stallAlarms(f), cold)
	} else {
		b.coldStandbys = nil
	}
	b.Alarms.Set("maintenance", alarms...)
}

func sharingAlarms(f plan.Facts) (alarms []api.Alarm) {
	for _, s := range plan.Sharing(f) {
		alarms = append(alarms, api.NewAlarm(api.AlarmGroupSharesHost, api.Subject{Host: s.Host, Group: s.Group},
			fmt.Sprintf("%s of %s share host %s, so its loss would stop them together; "+
				"they are separated when another healthy server is in service",
				strings.Join(s.Guests, " and "), s.Group, s.Host)))
	}
	return alarms
}

func overdueAlarms(s replicated.State, now time.Time) (alarms []api.Alarm) {
	for _, h := range s.Hosts {
		out := (h.Service == plan.Draining || h.Service == plan.Maintenance) && h.Sleep == ""
		since := time.UnixMilli(h.By.AtMs)
		if out && h.By.AtMs != 0 && now.Sub(since) > api.MaintenanceLimit {
			alarms = append(alarms, api.NewAlarm(api.AlarmMaintenanceOverdue, api.Subject{Host: h.Name},
				fmt.Sprintf("%s took host %s out of service at %s; `bumpless host resume %[2]s` returns it to service",
					h.By.Name, h.Name, since.UTC().Format("2006-01-02 15:04 MST"))))
		}
		since = time.UnixMilli(h.PreparedBy.AtMs)
		if h.Service == plan.InService && h.PreparedBy.AtMs != 0 && now.Sub(since) > api.MaintenanceLimit {
			alarms = append(alarms, api.NewAlarm(api.AlarmStillPrepared, api.Subject{Host: h.Name},
				fmt.Sprintf("%s prepared host %s for a drain at %s; `bumpless operation cancel %[2]s` withdraws the preparation",
					h.PreparedBy.Name, h.Name, since.UTC().Format("2006-01-02 15:04 MST"))))
		}
	}
	return alarms
}

// cannotLoseAlarms returns an alarm for each server whose failure would leave a guest unable to restart elsewhere. It
// omits cases in which that is intended, or is explained by a move, by maintenance or by another alarm.
func cannotLoseAlarms(f plan.Facts) (alarms []api.Alarm) {
	if len(f.Moves) > 0 || slices.ContainsFunc(f.Hosts, func(h plan.Host) bool {
		return h.Service != plan.Removed && h.Sleep != plan.Asleep && (h.Service != plan.InService || !h.Contact)
	}) {
		return nil
	}
	for _, loss := range losses(f) {
		var fates []string
		for _, fate := range loss.Guests {
			if fate.Gap == plan.GapCapacity || fate.Gap == plan.GapProof {
				fates = append(fates, fate.String())
			}
		}
		if len(fates) > 0 {
			alarms = append(alarms, api.NewAlarm(api.AlarmCannotLose, api.Subject{Host: loss.Host},
				fmt.Sprintf("if host %s is lost, %s", loss.Host, strings.Join(fates, "; "))))
		}
	}
	return alarms
}

// stalledTries is the number of consecutive unsuccessful moves of a guest after which its drain counts as stalled.
const stalledTries = 3

// stallAlarms returns an alarm for each draining host that has a guest that cannot leave.
func stallAlarms(f plan.Facts) (alarms []api.Alarm) {
	for _, h := range f.Hosts {
		if h.Service != plan.Draining {
			continue
		}
		var left []string
		for _, g := range f.Guests {
			if g.Owner != h.Name || !g.WantRunning {
				continue
			}
			reason, transient := plan.Choose(f, g).Stays(false)
			switch {
			case reason != "" && !transient:
				left = append(left, fmt.Sprintf("guest %s stays (%s)", g.Name, reason))
			case g.Tries >= stalledTries:
				left = append(left, fmt.Sprintf("the last %d moves of guest %s did not succeed", g.Tries, g.Name))
			}
		}
		if len(left) > 0 {
			alarms = append(alarms, api.NewAlarm(api.AlarmDrainStalled, api.Subject{Host: h.Name},
				fmt.Sprintf("the drain of host %s cannot finish: %s", h.Name, strings.Join(left, ", "))))
		}
	}
	return alarms
}
