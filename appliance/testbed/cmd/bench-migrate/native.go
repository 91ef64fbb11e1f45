package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"bumpless/migrate/qmp"
)

// nativeLimit is the time after which a QEMU migration counts as not converged.
const nativeLimit = time.Minute

// Parameters for all of QEMU's methods. They replace QEMU's defaults, a max-bandwidth of 1 Gbit/s and an XBZRLE cache
// that holds only a sixth of the guest.
const (
	maxBandwidth    = 20e9 // bytes per second; high enough that only the link limits the rate
	xbzrleCache     = 256 << 20
	multifdChannels = 2
	migrationPort   = 4444
)

// pause holds the times of the source's STOP event and the destination's RESUME event.
type pause struct{ stop, resume time.Time }

// migrateNative moves the guest with QEMU's built-in migration. The destination resumes the guest automatically, as in
// normal use of QEMU.
func (g *rig) migrateNative(ctx context.Context, n native, budgetMs int, m *measurement) error {
	source, err := qmp.Dial(ctx, g.Runners[m.from].MoveSocket(guestName, g.Epoch))
	if err != nil {
		return err
	}
	defer source.Close()
	destination, err := qmp.Dial(ctx, g.Runners[m.to].MoveSocket(guestName, m.epoch))
	if err != nil {
		return err
	}
	defer destination.Close()
	for _, q := range []*qmp.Client{source, destination} {
		if err := n.configure(ctx, q, budgetMs); err != nil {
			return err
		}
	}
	// Preallocate the destination's memory before the move, as the Bumpless gateway does.
	taken := map[string]any{"path": "/objects/pc.ram", "property": "prealloc", "value": true}
	if err := destination.Execute(ctx, "qom-set", taken, nil); err != nil {
		return err
	}
	// QEMU was started with -S. Sending `cont` before the migration makes it run the guest on arrival.
	if err := destination.Execute(ctx, "cont", nil, nil); err != nil {
		return err
	}
	uri := map[string]string{"uri": fmt.Sprintf("tcp:%s:%d", g.address(m.to), migrationPort)}
	if err := destination.Execute(ctx, "migrate-incoming", uri, nil); err != nil {
		return err
	}
	if err := m.begin(); err != nil {
		return err
	}
	if err := source.Execute(ctx, "migrate", uri, nil); err != nil {
		return err
	}
	return g.follow(ctx, source, destination, m)
}

// configure sets every relevant capability and parameter, because this QEMU may have been used for another method.
func (n native) configure(ctx context.Context, q *qmp.Client, budgetMs int) error {
	var list []map[string]any
	for _, c := range []string{"xbzrle", "auto-converge", "multifd", "switchover-ack", "pause-before-switchover",
		"postcopy-ram"} {
		list = append(list, map[string]any{"capability": c, "state": slices.Contains(n.capabilities, c)})
	}
	for _, c := range []string{"return-path", "events"} {
		list = append(list, map[string]any{"capability": c, "state": true})
	}
	if err := q.Execute(ctx, "migrate-set-capabilities", map[string]any{"capabilities": list}, nil); err != nil {
		return err
	}
	return q.Execute(ctx, "migrate-set-parameters", map[string]any{
		"max-bandwidth": int64(maxBandwidth), "avail-switchover-bandwidth": 0, "downtime-limit": budgetMs,
		"xbzrle-cache-size": xbzrleCache,
		"multifd-channels":  multifdChannels, "multifd-compression": n.compression, "zero-page-detection": "multifd",
	}, nil)
}

// follow waits for the end of the migration.
func (g *rig) follow(ctx context.Context, source, destination *qmp.Client, m *measurement) error {
	limit := time.NewTimer(nativeLimit)
	defer limit.Stop()
	var p pause
	cancelled := false
	for {
		select {
		case e, open := <-source.Events:
			if !open {
				return errors.New("the source QEMU has exited")
			}
			switch status(e) {
			case "STOP":
				p.stop = e.At
			case "cancelled", "failed":
				m.row.Outcome, m.row.Reason = failed, "QEMU reports the status "+status(e)
				if cancelled {
					m.row.Outcome, m.row.Reason = notConverged, "cancelled after "+nativeLimit.String()
				}
				return nil
			}
		case e, open := <-destination.Events:
			if !open {
				return errors.New("the destination QEMU has exited")
			}
			if e.Name == "RESUME" {
				p.resume = e.At
			}
		case <-limit.C:
			cancelled = true
			if err := source.Execute(ctx, "migrate_cancel", nil, nil); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if !p.stop.IsZero() && !p.resume.IsZero() {
			m.row.Outcome, m.row.TotalS = moved, p.resume.Sub(m.began).Seconds()
			m.row.StopMs = milliseconds(p.resume.Sub(p.stop))
			return nil
		}
	}
}

// status returns the migration status in a MIGRATION event, or the name of any other event.
func status(e qmp.Event) string {
	var data struct {
		Status string `json:"status"`
	}
	if e.Name == "MIGRATION" && json.Unmarshal(e.Data, &data) == nil {
		return data.Status
	}
	return e.Name
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
