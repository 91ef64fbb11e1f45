package backups

import (
	"fmt"
	"testing"
	"time"

	"bumpless/appliance/audit"
	"bumpless/appliance/config"
)

func TestScheduleAndAlarmsFollowTheRecords(t *testing.T) {
	now := time.Date(2026, 1, 5, 2, 30, 0, 0, time.UTC)
	n := 0
	record := func(kind audit.Kind, target, outcome string, ago time.Duration) audit.Record {
		n++
		at := now.Add(-ago).UnixMilli()
		r := audit.Record{ID: fmt.Sprint(n), Kind: kind, Outcome: outcome, BeganMs: at, EndedMs: at}
		r.Backup = &audit.BackupFacts{Target: target}
		return r.Evaluate()
	}
	good := func(ago time.Duration) audit.Record { return record(audit.Backup, "/nas", audit.OutcomeCompleted, ago) }
	bad := func(ago time.Duration) audit.Record { return record(audit.Backup, "/nas", outcomeFailed, ago) }
	verified := func(outcome string, ago time.Duration) audit.Record {
		return record(audit.Verification, "/nas", outcome, ago)
	}
	const h = time.Hour
	for _, c := range []struct {
		name, window string
		records      []audit.Record
		due, verify  bool
		alarms       string
	}{
		{"no backup", "", nil, true, true, "[backup.failed overdue]"},
		{"outside the window", "daily 03:00-04:00", nil, false, true, "[backup.failed overdue]"},
		{"recent", "", []audit.Record{good(2 * h), verified(audit.OutcomeCompleted, h)}, false, false, "[]"},
		{"a little early", "daily 02:00-03:00", []audit.Record{good(day - time.Minute)}, true, true, "[]"},
		{"overdue", "", []audit.Record{good(49 * h)}, true, true, "[backup.failed overdue]"},
		{"just failed", "", []audit.Record{good(25 * h), bad(time.Minute)}, false, true, "[backup.failed]"},
		{"failed an hour ago", "", []audit.Record{good(25 * h), bad(h)}, true, true, "[backup.failed]"},
		{"repaired", "", []audit.Record{bad(2 * h), good(h)}, false, true, "[]"},
		{"cancelled", "", []audit.Record{good(2 * h), record(audit.Backup, "/nas", outcomeCancelled, h)}, false,
			true, "[]"},
		{"damaged", "", []audit.Record{good(2 * h), verified(outcomeFailed, h)}, false, true, "[backup.failed verification]"},
		{"wrong clock", "", []audit.Record{good(-day)}, true, true, "[backup.failed overdue]"},
		{"other target", "", []audit.Record{record(audit.Backup, "/usb", audit.OutcomeCompleted, h)}, true, true,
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
