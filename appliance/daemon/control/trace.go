package control

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/moves"
	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/supervise"
)

// Trace handles api.Trace.
func (b *Backend) Trace(ctx context.Context, by api.Caller, r api.TraceRequest, tell func(api.TraceLine)) error {
	epoch, err := b.traceable(ctx, r)
	if err != nil {
		return err
	}
	dir, err := b.traceDir(r.Guest)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	ctx, rec, err := b.Moves.Recordings.Begin(ctx, r.Guest)
	if err != nil {
		return err
	}
	defer rec.Cancel(nil)
	b.Log.Info("trace", "guest", r.Guest, "seconds", r.Seconds, "by", by.Name, "role", by.Role)
	path := filepath.Join(dir, "trace")
	cfg := gatewayapi.TraceConfig{Guest: r.Guest, QMP: b.Copies.Hypervisor.MoveSocket(r.Guest, epoch), Path: path, Ms: 1000 * r.Seconds, RAMBytes: b.Copies.RAMBytes(r.Guest)}
	lines, g, err := b.startTrace(ctx, rec, dir, cfg)
	if err != nil {
		return err
	}
	for e := range lines {
		tell(traceLine(e))
	}
	switch {
	case g.Result == nil:
		return fmt.Errorf("trace guest %s: its gateway ended without a word", r.Guest)
	case g.Result.Outcome != gatewayapi.Recorded:
		return fmt.Errorf("trace guest %s: %s", r.Guest, g.Result.Reason)
	}
	return sendFile(path, tell)
}

// traceable refuses what this host cannot record, and says which copy it is.
func (b *Backend) traceable(ctx context.Context, r api.TraceRequest) (epoch uint64, err error) {
	state := b.Cluster.NewestState(ctx)
	g, known := state.Guests[r.Guest]
	refuse := func(code, format string, args ...any) (uint64, error) {
		return 0, &api.Refusal{Code: code, Text: fmt.Sprintf(format, args...)}
	}
	if !known {
		return refuse("not-found", "no guest %q: see `bumpless guests`", r.Guest)
	}
	if r.Seconds < 1 || r.Seconds > api.MaxTraceSeconds {
		return refuse("malformed", "%d seconds, want 1 to %d", r.Seconds, api.MaxTraceSeconds)
	}
	if m, moving := state.Moves[r.Guest]; moving {
		return refuse("moving", "guest %s is being moved from %s to %s: trace it afterwards", r.Guest, m.From, m.To)
	}
	if g.Hypervisor == config.XenHypervisor {
		return refuse("missing-prerequisite", "guest %s runs under Xen, which does not say what a guest writes unless it moves: trace it under QEMU", r.Guest)
	}
	if g.Owner != b.Self {
		if g.Owner == "" {
			return refuse("not-running", "guest %s does not run: see `bumpless explain %s`", r.Guest, r.Guest)
		}
		return refuse("wrong-host", "guest %s runs on %s: ask that host, there or with --host %s", r.Guest, g.Owner, g.Owner)
	}
	copies, err := b.Copies.Hypervisor.Find()
	if err != nil {
		return 0, err
	}
	for _, c := range copies {
		if c.Guest == r.Guest && !c.Incoming {
			return c.Epoch, nil
		}
	}
	return refuse("not-running", "guest %s has no running copy here", r.Guest)
}

func (b *Backend) traceDir(guest string) (string, error) {
	parent := filepath.Join(b.Config.Current().RunDir, "traces")
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return "", fmt.Errorf("trace guest %s: %w", guest, err)
	}
	return os.MkdirTemp(parent, guest+"-")
}

// traceGrace is for a recording to let go of QEMU.
const traceGrace = 10 * time.Second

// startTrace runs the gateway. When ctx or the daemon ends it is told to let go,
// whether or not somebody reads the lines, which end when it is gone and has its result.
func (b *Backend) startTrace(ctx context.Context, rec *moves.Recording, dir string, cfg gatewayapi.TraceConfig) (<-chan gatewayapi.Event, *supervise.Gateway, error) {
	lines := make(chan gatewayapi.Event, 64)
	g, err := supervise.Start(b.Binary, "trace", dir, nil)
	if err != nil {
		b.Moves.Recordings.Gone(cfg.Guest)
		return nil, nil, err
	}
	err = g.Begin(cfg, func(e gatewayapi.Event) {
		if e.Result != nil {
			return
		}
		select {
		case lines <- e:
		default: // a slow reader misses a line of progress
		}
	})
	if err != nil {
		b.Moves.Recordings.Gone(cfg.Guest)
		return nil, nil, err
	}
	daemon := context.AfterFunc(b.Ctx, func() { rec.Cancel(moves.ErrDaemonEnds) })
	context.AfterFunc(ctx, func() {
		within, cancel := context.WithTimeout(context.Background(), traceGrace)
		defer cancel()
		g.Abort(within, traceGrace, context.Cause(ctx).Error())
	})
	go func() {
		<-g.Done
		daemon()
		b.Moves.Recordings.Gone(cfg.Guest)
		if g.Garbled != nil {
			b.Log.Warn("a gateway was not understood", "guest", cfg.Guest, "error", g.Garbled)
		}
		close(lines)
	}()
	return lines, g, nil
}

func traceLine(e gatewayapi.Event) api.TraceLine {
	l := api.TraceLine{Phase: string(e.Phase)}
	if e.Pass != nil {
		l.Pass, l.Pages = e.Pass.Number, e.Pass.Pages
	}
	return l
}

// chunkBytes of a file in one line: with base64 it stays well below the bound on
// a line.
const chunkBytes = 256 << 10

func sendFile(path string, tell func(api.TraceLine)) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	chunk := make([]byte, chunkBytes)
	for {
		n, err := io.ReadFull(f, chunk)
		final := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !final {
			return err
		}
		tell(api.TraceLine{Phase: "file", Chunk: chunk[:n], Final: final})
		if final {
			return nil
		}
	}
}
