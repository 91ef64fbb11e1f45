package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/qemu"
	"bumpless/migrate/trace"
)

// Duration and resolution of the recordings of guest memory writes in migrate/replay/testdata. They can be short,
// because package replay repeats them in a loop. They can be coarse, because tenths of a second do not decide which
// migration policy is best.
const (
	recordMs         = 4000
	recordIntervalMs = 150
)

// record boots a guest with each selected workload, records which memory pages it writes, and saves the recording in
// dir.
func (g *rig) record(ctx context.Context, s selection, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, l := range loads {
		if len(s.loads) > 0 && !slices.Contains(s.loads, l.name) {
			continue
		}
		if err := g.boot(ctx, l); err != nil {
			return err
		}
		path := filepath.Join(dir, "bench-"+l.name+".trace.gz")
		r, err := g.trace(ctx, path)
		if err != nil {
			return fmt.Errorf("record load %s: %w", l.name, err)
		}
		if _, err := g.Verify(); err != nil {
			return err
		}
		fmt.Printf("%s: %d passes of %d MiB in %s\n", l.name, r.Passes, r.RAMBytes>>20, path)
	}
	return nil
}

// trace records the guest's memory writes and saves the compressed trace at path.
func (g *rig) trace(ctx context.Context, path string) (migratorapi.Result, error) {
	dir, err := os.MkdirTemp(g.Dir, "trace")
	if err != nil {
		return migratorapi.Result{}, err
	}
	cfg := trace.Config{
		Guest:      guestName,
		QMP:        g.Runners[g.At].MoveSocket(guestName, g.Epoch),
		Path:       filepath.Join(dir, "trace"),
		Ms:         recordMs,
		IntervalMs: recordIntervalMs,
		RAMBytes:   g.ramBytes(),
	}
	r, err := trace.Run(ctx, cfg, qemu.NewSource(cfg.QMP), func(migratorapi.Event) {})
	if err != nil {
		return r, err
	}
	if r.Outcome != trace.Recorded {
		return r, errors.New(r.Reason)
	}
	return r, pack(cfg.Path, path)
}

// pack compresses a file with gzip. A recording of memory writes shrinks to a third of its size or less.
func pack(from, to string) error {
	b, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	z, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	if err != nil {
		return err
	}
	_, err = z.Write(b)
	if err = errors.Join(err, z.Close()); err != nil {
		return err
	}
	return os.WriteFile(to, packed.Bytes(), 0o644)
}
