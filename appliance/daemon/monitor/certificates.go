package monitor

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/pki"
)

// Certificates is an alarm.Source that reports expiring certificates, and a clock outside their validity period.
// Neither condition stops the host's guests.
type Certificates struct {
	Cert, CA string // files
	Log      *slog.Logger

	reminded time.Time
}

// remindInterval is the interval at which an unresolved certificate problem is logged again.
const remindInterval = 24 * time.Hour

var certificateAlarms = map[pki.Validity]api.AlarmID{
	pki.ExpiresSoon: api.AlarmCertificateExpires,
	pki.Expired:     api.AlarmCertificateExpired,
	pki.NotYetValid: api.AlarmClockOutside,
	pki.Unreadable:  api.AlarmCertificateUnreadable,
}

// Name implements Source.
func (c *Certificates) Name() string { return "certificates" }

// Read implements Source.
func (c *Certificates) Read(context.Context) (list []api.Alarm, err error) {
	now := time.Now()
	if c.reminded.IsZero() {
		c.reminded = now // no log line is needed now, because the alarm registry logs each new alarm
	}
	remind := now.Sub(c.reminded) >= remindInterval
	if remind {
		c.reminded = now
	}
	for _, file := range []string{c.Cert, c.CA} {
		if state, text := pki.CheckValidity(now, file); state != pki.Valid {
			list = append(list,
				api.NewAlarm(certificateAlarms[state], api.Subject{Component: filepath.Base(file)}, text))
			if remind {
				c.Log.Warn("a certificate needs attention", "text", text)
			}
		}
	}
	return list, nil
}
