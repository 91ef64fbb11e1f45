// Package trace records which pages a running guest writes, for package replay.
package trace

import (
	"context"
	"errors"
	"time"

	"bumpless/migrate/digest"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/move"
	"bumpless/migrate/stream"
	"bumpless/migrate/timeout"
)

// connectTimeout limits all steps before the guest's first page arrives.
const connectTimeout = 60 * time.Second

// tracer records a guest's memory writes by means of a migration that has no destination. It reads and discards the
// migration stream, never lets the hypervisor stop the guest, and finally cancels the migration.
type tracer struct {
	cfg      Config
	guest    move.Source
	report   func(migratorapi.Event)
	began    time.Time
	stream   move.Stream
	hasher   *digest.Hasher
	recorder *recorder
	first    []int // number of each block's first page
	ram      uint64

	bulk      time.Time // start of the first pass
	filled    time.Time // end of the first pass
	scannedAt time.Time // QEMU's last known scan for dirty pages
	scans     uint32
	pages     int // pages since the last scan
}

// Run records a trace of a running guest. The guest keeps running whatever the outcome. If this process is killed, the
// stream closes and the hypervisor's migration fails.
func Run(
	ctx context.Context, cfg Config, guest move.Source, report func(migratorapi.Event),
) (migratorapi.Result, error) {
	if err := cfg.Defaults(); err != nil {
		return migratorapi.Result{}, err
	}
	ctx, cancel := timeout.After(ctx, time.Duration(cfg.TimeoutS)*time.Second,
		"the recording's time of %d s", cfg.TimeoutS)
	defer cancel()
	t := &tracer{cfg: cfg, guest: guest, report: report, began: time.Now()}
	err := t.run(ctx)
	guest.Close()
	result := migratorapi.Result{
		Outcome:  Recorded,
		TotalS:   time.Since(t.began).Seconds(),
		Passes:   t.scans,
		RAMBytes: t.ram,
	}
	if err != nil {
		result.Outcome, result.Reason = migratorapi.Failed, err.Error()
	}
	return result, nil
}

func (t *tracer) run(ctx context.Context) error {
	t.report(migratorapi.Event{Phase: migratorapi.Connecting, AtMs: migratorapi.Ms(time.Since(t.began))})
	if err := t.begin(ctx); err != nil {
		return err
	}
	t.report(migratorapi.Event{Phase: migratorapi.Streaming, AtMs: migratorapi.Ms(time.Since(t.began))})
	ended := context.AfterFunc(ctx, t.stream.Close) // closing the stream also interrupts read
	err := t.read(ctx)
	if ctx.Err() != nil && err != nil {
		err = timeout.Error(ctx, "the guest was being traced")
	}
	ended()
	return errors.Join(err, t.guest.Cancel())
}

func (t *tracer) begin(ctx context.Context) error {
	within, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if err := t.guest.Check(within); err != nil {
		return err
	}
	key, err := digest.NewKey()
	if err != nil {
		return err
	}
	if t.hasher, err = digest.NewHasher(key); err != nil {
		return err
	}
	if err := t.guest.Configure(within, false); err != nil {
		return err
	}
	t.stream, err = t.guest.Begin(within)
	return err
}

// read reads the stream until the trace is complete.
func (t *tracer) read(ctx context.Context) error {
	t.bulk = time.Now()
	t.scannedAt = t.bulk
	for {
		item, err := t.stream.Next()
		if err != nil {
			return err
		}
		complete := false
		switch item.Kind {
		case stream.RAMStart:
			err = t.start(item.Blocks)
		case stream.Page:
			t.pages++
			err = t.recorder.page(t.first[item.Block]+int(item.Offset/stream.PageSize), item.Data)
		case stream.PassEnd, stream.StalePassEnd:
			complete, err = t.endPass(ctx, item.Kind == stream.StalePassEnd)
		case stream.SectionEnd:
			if item.Last {
				err = errors.New("the guest was stopped while it was traced")
			}
		}
		if complete || err != nil {
			return err
		}
	}
}

func (t *tracer) start(blocks []stream.Block) (err error) {
	pages := 0
	for _, b := range blocks {
		t.first = append(t.first, pages)
		pages += int(b.Pages())
		t.ram += b.Size
	}
	if err := migratorapi.CheckRAM(t.ram, t.cfg.RAMBytes); err != nil {
		return err
	}
	t.recorder, err = newRecorder(t.cfg.Path, time.Duration(t.cfg.Ms)*time.Millisecond, t.hasher, pages)
	return err
}

// endPass records the end of one of QEMU's passes over the modified pages, and then sleeps for the configured interval.
// It does not sleep if the pass is stale, meaning that QEMU found its pages before the previous sleep.
func (t *tracer) endPass(ctx context.Context, stale bool) (complete bool, err error) {
	found := t.scannedAt
	t.scannedAt = time.Now()
	if t.scans == 0 {
		t.filled = t.scannedAt
	}
	if complete, err = t.recorder.end(found.Sub(t.bulk), t.scannedAt.Sub(t.filled)); complete || err != nil {
		return complete, err
	}
	t.scans++
	t.report(migratorapi.Event{
		Phase: migratorapi.Streaming,
		AtMs:  migratorapi.Ms(time.Since(t.began)),
		Pass:  &migratorapi.Pass{Number: t.scans, Pages: t.pages},
	})
	t.pages = 0
	if stale {
		return false, nil
	}
	select {
	case <-time.After(time.Duration(t.cfg.IntervalMs) * time.Millisecond):
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
	t.stream.Paused()
	return false, nil
}
