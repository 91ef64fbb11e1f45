package pair

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/migrate/qmp"
)

// Native is one of QEMU's built-in migration methods.
type Native struct {
	Capabilities []string
	Compression  string // the multifd-compression parameter
}

// MultifdZstd is QEMU's fastest method on a link of 1 Gbit/s.
var MultifdZstd = Native{Capabilities: []string{"multifd"}, Compression: "zstd"}

// Parameters for all of QEMU's methods. They replace QEMU's defaults, a max-bandwidth of 1 Gbit/s and an XBZRLE cache
// that holds only a sixth of the guest.
const (
	maxBandwidth    = 20e9 // bytes per second; high enough that only the link limits the rate
	xbzrleCache     = 256 << 20
	multifdChannels = 2
	migrationPort   = 4444
)

// NativeResult describes how a migration by QEMU has ended.
type NativeResult struct {
	// Stop and Resume are the times of the source's STOP event and of the destination's RESUME event.
	Stop, Resume time.Time
	// Failure is QEMU's status if the guest has not moved. TimedOut is true if the time limit was the cause.
	Failure  string
	TimedOut bool
}

// MigrateNative moves the guest over LAN A to the other host's incoming instance with the given epoch. That instance
// resumes the guest automatically, as in normal use of QEMU. MigrateNative calls begin when the preparation has ended,
// and cancels the migration after limit.
func (p *Pair) MigrateNative(ctx context.Context, n Native, epoch uint64, budgetMs int, limit time.Duration,
	begin func() error) (r NativeResult, err error) {
	to := Other(p.At)
	source, err := qmp.Dial(ctx, p.Runners[p.At].MoveSocket(Guest, p.Epoch))
	if err != nil {
		return r, err
	}
	defer source.Close()
	destination, err := qmp.Dial(ctx, p.Runners[to].MoveSocket(Guest, epoch))
	if err != nil {
		return r, err
	}
	defer destination.Close()
	for _, q := range []*qmp.Client{source, destination} {
		if err := n.configure(ctx, q, budgetMs); err != nil {
			return r, err
		}
	}
	// Preallocate the destination's memory before the move, as the Bumpless migrator does.
	taken := map[string]any{"path": "/objects/pc.ram", "property": "prealloc", "value": true}
	if err := destination.Execute(ctx, "qom-set", taken, nil); err != nil {
		return r, err
	}
	// QEMU was started with -S. Sending `cont` before the migration makes it run the guest on arrival.
	if err := destination.Execute(ctx, "cont", nil, nil); err != nil {
		return r, err
	}
	uri := map[string]string{"uri": fmt.Sprintf("tcp:%s:%d", p.Address(to, testbed.LANA), migrationPort)}
	if err := destination.Execute(ctx, "migrate-incoming", uri, nil); err != nil {
		return r, err
	}
	if err := begin(); err != nil {
		return r, err
	}
	if err := source.Execute(ctx, "migrate", uri, nil); err != nil {
		return r, err
	}
	return follow(ctx, source, destination, limit)
}

// configure sets every relevant capability and parameter, because this QEMU may have been used for another method.
func (n Native) configure(ctx context.Context, q *qmp.Client, budgetMs int) error {
	var list []map[string]any
	for _, c := range []string{"xbzrle", "auto-converge", "multifd", "switchover-ack", "pause-before-switchover",
		"postcopy-ram"} {
		list = append(list, map[string]any{"capability": c, "state": slices.Contains(n.Capabilities, c)})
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
		"multifd-channels":  multifdChannels, "multifd-compression": n.Compression, "zero-page-detection": "multifd",
	}, nil)
}

// follow waits for the end of the migration.
func follow(ctx context.Context, source, destination *qmp.Client, limit time.Duration) (r NativeResult, err error) {
	late := time.After(limit)
	for r.Stop.IsZero() || r.Resume.IsZero() {
		select {
		case e, open := <-source.Events:
			if !open {
				return r, errors.New("the source QEMU has exited")
			}
			switch status(e) {
			case "STOP":
				r.Stop = e.At
			case "cancelled", "failed":
				r.Failure = status(e)
				return r, nil
			}
		case e, open := <-destination.Events:
			if !open {
				return r, errors.New("the destination QEMU has exited")
			}
			if e.Name == "RESUME" {
				r.Resume = e.At
			}
		case <-late:
			r.TimedOut = true
			if err := source.Execute(ctx, "migrate_cancel", nil, nil); err != nil {
				return r, err
			}
		case <-ctx.Done():
			return r, context.Cause(ctx)
		}
	}
	return r, nil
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
