package auditor

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/syslog"
)

// confirmAfter is how long a connection must outlast an entry before the entry counts as received. The protocol has no
// acknowledgements, so younger entries are sent again on the next connection.
const confirmAfter = syslog.Timeout + 2*time.Second

const syslogAlarms = "audit/syslog"

// Forward sends the trail to the configured syslog server until ctx ends. It continues where the server left off, also
// after an outage or a restart. A new server gets the whole trail.
func (a *Auditor) Forward(ctx context.Context) error {
	server := func(s *config.Snapshot) string { return s.Syslog }
	return config.Follow(ctx, a.Config, server, func(ctx context.Context, server string) error {
		defer a.Alarms.Set(syslogAlarms)
		for ; server != "" && ctx.Err() == nil; clock.Pause(ctx, syslog.RetryInterval) {
			a.update(func(p *progress) {
				if p.Server != server {
					p.Server, p.Sent = server, 0
				}
			})
			client, err := syslog.NewClient(server, a.Self, a.Config.Current().PKIDir)
			if err == nil {
				err = client.Connect(ctx, a.send)
			}
			a.Alarms.Set(syslogAlarms, api.NewAlarm(api.AlarmAuditNotSent, api.Subject{},
				fmt.Sprintf("cannot send the audit trail to the syslog server %s: %v", server, err)))
		}
		return nil
	})
}

// send sends the entries that the server has not received, and then each new entry, until the connection ends.
func (a *Auditor) send(ctx context.Context, conn syslog.Conn) error {
	var sent uint64
	a.update(func(p *progress) { sent = p.Sent })
	unconfirmed, confirm := sent, time.NewTimer(confirmAfter)
	defer confirm.Stop()
	for ctx.Err() == nil {
		changed := a.Trail.Status().Changed
		lines := a.Trail.After(sent)
		for _, l := range lines {
			m := syslog.Message{Facility: syslog.Audit, Time: time.UnixMilli(l.TimeMs), Text: string(l.Text)}
			if l.Result.Bad() {
				m.Level = slog.LevelWarn
			}
			if err := conn.Send(m); err != nil {
				return err
			}
			sent = l.Number
		}
		if len(lines) > 0 {
			changed = closed
		}
		select {
		case <-confirm.C:
			a.update(func(p *progress) { p.Sent = unconfirmed })
			a.Alarms.Set(syslogAlarms)
			unconfirmed = sent
			confirm.Reset(confirmAfter)
		case <-changed:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// closed is always ready.
var closed = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()
