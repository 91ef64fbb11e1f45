package main

import (
	"context"
	"time"
)

// nativeLimit is the time after which a QEMU migration counts as not converged.
const nativeLimit = time.Minute

// migrateNative moves the guest with QEMU's built-in migration.
func (g *rig) migrateNative(ctx context.Context, n native, budgetMs int, m *measurement) error {
	r, err := g.MigrateNative(ctx, n.Native, m.epoch, budgetMs, nativeLimit, m.begin)
	switch {
	case err != nil:
		return err
	case r.Failure == "":
		m.row.Outcome, m.row.TotalS = moved, r.Resume.Sub(m.began).Seconds()
		m.row.StopMs = milliseconds(r.Resume.Sub(r.Stop))
	case r.TimedOut:
		m.row.Outcome, m.row.Reason = notConverged, "cancelled after "+nativeLimit.String()
	default:
		m.row.Outcome, m.row.Reason = failed, "QEMU reports the status "+r.Failure
	}
	return nil
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
