package monitor

import (
	"context"
	"log/slog"
	"time"

	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/pki"
)

// Certificates observes this host's certificates: those that end, and a clock that is
// outside them. The host's guests run on in any case. It implements Source.
type Certificates struct {
	Cert, CA string // files
	Log      *slog.Logger

	reminded time.Time
}

// remindEvery: the log says again what still stands.
const remindEvery = 24 * time.Hour

// Name implements Source.
func (c *Certificates) Name() string { return "certificates" }

// Read implements Source.
func (c *Certificates) Read(context.Context) (list []alarm.Observation, err error) {
	now := time.Now()
	if c.reminded.IsZero() {
		c.reminded = now // Warnings says it now
	}
	remind := now.Sub(c.reminded) >= remindEvery
	if remind {
		c.reminded = now
	}
	for _, file := range []string{c.Cert, c.CA} {
		for _, text := range pki.Warnings(now, file) {
			list = append(list, alarm.Observation{About: "certificate " + file, State: alarm.Degraded, Text: text})
			if remind {
				c.Log.Warn("a certificate needs attention", "text", text)
			}
		}
	}
	return list, nil
}
