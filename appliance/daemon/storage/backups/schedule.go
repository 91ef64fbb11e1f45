package backups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
)

const (
	// scheduleInterval is the time between two evaluations of the schedule.
	scheduleInterval = 2 * time.Second
	// retryDelay is the time from a failed backup to the next scheduled one.
	retryDelay = time.Hour
	// maxSkew is how far a record's time may be in the future. A later record was written with a wrong clock.
	maxSkew = 10 * time.Minute
	day     = 24 * time.Hour
)

// history holds the newest records of one kind about the site's target. A missing record is the zero value.
type history struct{ last, passed evidence.Record }

// historyOf selects from records, which are sorted by time.
func historyOf(records []evidence.Record, kind evidence.Kind, target string, now time.Time) (h history) {
	for _, r := range records {
		if r.Kind == kind && r.Backup != nil && r.Backup.Target == target && r.Outcome != outcomeCancelled &&
			r.EndedMs <= now.Add(maxSkew).UnixMilli() {
			if h.last = r; r.Verdict == evidence.Passed {
				h.passed = r
			}
		}
	}
	return h
}

func (h history) failed() bool { return h.last.ID != h.passed.ID }

// age returns the time since the last passed operation began.
func (h history) age(now time.Time) time.Duration { return now.Sub(time.UnixMilli(h.passed.BeganMs)) }

// slack lets an operation start a little early, so that its time does not drift out of a window.
func slack(interval time.Duration) time.Duration { return interval - min(interval/24, time.Hour) }

// backupDue reports whether a scheduled backup should start now.
func backupDue(b config.Backup, records []evidence.Record, now time.Time) bool {
	if w, err := config.ParseWindow(b.Window); b.IntervalHours == 0 || err == nil && !w.Open(now) {
		return false
	}
	h := historyOf(records, evidence.Backup, b.Target, now)
	if h.failed() {
		return now.Sub(time.UnixMilli(h.last.EndedMs)) >= retryDelay
	}
	interval := time.Duration(b.IntervalHours) * time.Hour
	if b.Window != "" { // without a window, the slack would move each backup to an earlier time of day
		interval = slack(interval)
	}
	return h.age(now) >= interval
}

// verificationDue reports whether a scheduled backup that has just been written should be verified.
func verificationDue(b config.Backup, records []evidence.Record, now time.Time) bool {
	h := historyOf(records, evidence.Verification, b.Target, now)
	return b.VerifyDays > 0 && (h.failed() || h.age(now) >= slack(time.Duration(b.VerifyDays)*day))
}

// alarmsOf returns the alarms about the site's target.
func alarmsOf(b config.Backup, records []evidence.Record, now time.Time) (list []api.Alarm) {
	raise := func(id api.AlarmKind, format string, args ...any) {
		list = append(list, api.NewAlarm(id, api.Subject{}, fmt.Sprintf(format, args...)))
	}
	backups := historyOf(records, evidence.Backup, b.Target, now)
	if backups.failed() {
		raise(api.AlarmBackupFailed, "see record %s: %s", backups.last.ID, backups.last.OutcomeReason)
	}
	if h := historyOf(records, evidence.Verification, b.Target, now); h.failed() {
		raise(api.AlarmBackupUnverified, "see record %s: %s", h.last.ID, h.last.OutcomeReason)
	}
	switch {
	case b.IntervalHours == 0:
	case backups.passed.ID == "":
		raise(api.AlarmBackupOverdue, "%s has no complete backup yet", b.Target)
	case backups.age(now) > 2*time.Duration(b.IntervalHours)*time.Hour:
		raise(api.AlarmBackupOverdue, "the last complete backup is %s", backups.passed.Backup.ID)
	}
	return list
}

// Name implements alarm.Source.
func (s *Service) Name() string { return "backups" }

// Read implements alarm.Source.
func (s *Service) Read(ctx context.Context) (list []api.Alarm, _ error) {
	if settings := s.Config.Current().Backup; settings.Target != "" {
		list = alarmsOf(settings, s.Recorder.Store.List(), time.Now())
	}
	for name, g := range s.State().Guests {
		host := g.RestoreHost
		if host == "" || g.WantRunning {
			continue
		}
		_, inProgress := s.restoring.Load(name)
		if host == s.Self && !inProgress || host != s.Self && !s.Cluster.Reachable(ctx, host) {
			list = append(list, api.NewAlarm(api.AlarmRestoreUnfinished, api.Subject{Guest: name},
				fmt.Sprintf("guest %s stays off, because its restore on host %s has not finished", name, host)))
		}
	}
	return list, nil
}

// RunSchedule runs the scheduled backups while this host is the first reachable server, until ctx ends.
func (s *Service) RunSchedule(ctx context.Context) {
	run := func(w api.Work[api.BackupRequest]) error {
		o, err := w.RunScheduled(ctx, s.mux, api.BackupRequest{})
		return cmp.Or(err, o.Err())
	}
	for pause := scheduleInterval; clock.Pause(ctx, pause); {
		pause = scheduleInterval
		site := s.Config.Current()
		if site.Backup.IntervalHours == 0 || !backupDue(site.Backup, s.Recorder.Store.List(), time.Now()) {
			continue
		}
		servers := site.Servers()
		first := slices.IndexFunc(servers, func(host string) bool { return s.Cluster.Reachable(ctx, host) })
		if first < 0 || servers[first] != s.Self {
			continue
		}
		// A site that is still starting, or has no guests yet, has nothing to back up.
		if state, err := s.Cluster.StateForRequest(ctx); err != nil || len(state.Guests) == 0 {
			continue
		}
		err := run(api.CreateBackup)
		if err == nil && verificationDue(site.Backup, s.Recorder.Store.List(), time.Now()) {
			err = run(api.VerifyBackup)
		}
		if err != nil {
			s.Log.Warn("a scheduled backup has failed", "error", err)
			pause = time.Minute // also if no record could be written
		}
	}
}
