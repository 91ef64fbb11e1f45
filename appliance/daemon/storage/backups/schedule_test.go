package backups

import (
	"fmt"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
)

func TestScheduleAndAlarmsFollowTheRecords(t *testing.T) {
	now := time.Date(2026, 1, 5, 2, 30, 0, 0, time.UTC)
	n := 0
	record := func(kind evidence.Kind, target, outcome string, ago time.Duration) evidence.Record {
		n++
		at := now.Add(-ago).UnixMilli()
		r := evidence.Record{ID: fmt.Sprint(n), Kind: kind, Outcome: outcome, BeganMs: at, EndedMs: at}
		r.Backup = &evidence.BackupFacts{Target: target}
		return r.Evaluate()
	}
	good := func(ago time.Duration) evidence.Record {
		return record(evidence.Backup, "/nas", evidence.OutcomeCompleted, ago)
	}
	bad := func(ago time.Duration) evidence.Record { return record(evidence.Backup, "/nas", outcomeFailed, ago) }
	verified := func(outcome string, ago time.Duration) evidence.Record {
		return record(evidence.Verification, "/nas", outcome, ago)
	}
	const h = time.Hour
	for _, c := range []struct {
		name, window string
		records      []evidence.Record
		due, verify  bool
		alarms       string
	}{
		{"no backup", "", nil, true, true, "[backup.failed overdue]"},
		{"outside the window", "daily 03:00-04:00", nil, false, true, "[backup.failed overdue]"},
		{"recent", "", []evidence.Record{good(2 * h), verified(evidence.OutcomeCompleted, h)}, false, false, "[]"},
		{"a little early", "daily 02:00-03:00", []evidence.Record{good(day - time.Minute)}, true, true, "[]"},
		{"overdue", "", []evidence.Record{good(49 * h)}, true, true, "[backup.failed overdue]"},
		{"just failed", "", []evidence.Record{good(25 * h), bad(time.Minute)}, false, true, "[backup.failed]"},
		{"failed an hour ago", "", []evidence.Record{good(25 * h), bad(h)}, true, true, "[backup.failed]"},
		{"repaired", "", []evidence.Record{bad(2 * h), good(h)}, false, true, "[]"},
		{"cancelled", "", []evidence.Record{good(2 * h), record(evidence.Backup, "/nas", outcomeCancelled, h)}, false,
			true, "[]"},
		{"damaged", "", []evidence.Record{good(2 * h), verified(outcomeFailed, h)}, false, true,
			"[backup.failed verification]"},
		{"wrong clock", "", []evidence.Record{good(-day)}, true, true, "[backup.failed overdue]"},
		{"other target", "", []evidence.Record{record(evidence.Backup, "/usb", evidence.OutcomeCompleted, h)}, true, true,
			"[backup.failed overdue]"},
	} {
		b := config.Backup{Target: "/nas", IntervalHours: 24, VerifyDays: 7, Window: c.window}
		var ids []any
		for _, a := range alarmsOf(b, c.records, now) {
			ids = append(ids, a.Key())
		}
		due, verify := backupDue(b, c.records, now), verificationDue(b, c.records, now)
		if due != c.due || verify != c.verify || fmt.Sprint(ids) != c.alarms {
			t.Errorf("%s: due, verify, alarms = %v, %v, %v; want %v, %v, %s", c.name, due, verify, ids, c.due, c.verify,
				c.alarms)
		}
	}
}
