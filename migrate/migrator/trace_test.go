package migrator

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/policy"
	"bumpless/migrate/qemu"
	"bumpless/migrate/replay"
	"bumpless/migrate/trace"
)

// tracing returns a running fake QEMU and the configuration for recording it.
func tracing(t *testing.T, hot uint64, ms int) (*fakeQEMU, trace.Config) {
	q := newFake(t, "running")
	q.hot = hot
	q.run()
	return q, trace.Config{Guest: "g", QMP: q.Path, Path: filepath.Join(t.TempDir(), "trace"), Ms: ms, IntervalMs: 20}
}

func runTrace(ctx context.Context, c trace.Config, report func(migratorapi.Event)) (migratorapi.Result, error) {
	return trace.Run(ctx, c, qemu.NewSource(c.QMP), report)
}

// runsOn checks that the guest is running, was never stopped and is not migrating.
func (q *fakeQEMU) runsOn(t *testing.T) {
	t.Helper()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.status != "running" || q.stops != 0 || q.migration == "active" {
		t.Errorf("the guest is %s after %d stops, its migration %s; want running, none, over", q.status, q.stops,
			q.migration)
	}
}

func TestTraceNeedsNoDestination(t *testing.T) {
	q, cfg := tracing(t, 40, 400)
	r, err := runTrace(context.Background(), cfg, func(migratorapi.Event) {})
	must(t, err)
	if r.Outcome != trace.Recorded || r.TotalS < 0.4 {
		t.Fatalf("%s %q after %.2f s; want recorded, after 0.4 s", r.Outcome, r.Reason, r.TotalS)
	}
	q.runsOn(t)
	file, err := os.ReadFile(cfg.Path)
	must(t, err)
	recorded, err := replay.Decode(file)
	must(t, err)
	if n := len(recorded.Passes); recorded.Pages != fakePages || n < 10 || uint32(n) != r.Passes+1 {
		t.Errorf("%d pages, %d passes, %d passes reported; want all %d pages and a pass about every 20 ms",
			recorded.Pages, n, r.Passes, fakePages)
	}
	for _, p := range recorded.Passes[1:] {
		for _, s := range p.Spans {
			if s.First >= 40 {
				t.Fatalf("page %d at %v; want none but the 40 that are dirtied", s.First, p.At)
			}
		}
	}
	for _, name := range policy.Names() {
		if f, err := replay.Run(recorded, name, replay.Defaults()); err != nil || f.Outcome != replay.Moved {
			t.Errorf("replay by %s: %+v, %v; want moved", name, f, err)
		}
	}
}

func TestTraceOfIdleGuest(t *testing.T) {
	q, cfg := tracing(t, 0, 200)
	r, err := runTrace(context.Background(), cfg, func(migratorapi.Event) {})
	if err != nil || r.Outcome != trace.Recorded {
		t.Fatalf("%+v, %v; want recorded", r, err)
	}
	q.runsOn(t)
}

func TestInterruptedTraceWritesNoFile(t *testing.T) {
	q, cfg := tracing(t, 40, 60_000)
	ctx, cancel := context.WithCancelCause(context.Background())
	passes := 0
	r, err := runTrace(ctx, cfg, func(e migratorapi.Event) {
		if e.Pass != nil {
			if passes++; passes == 3 {
				cancel(errors.New("interrupted"))
			}
		}
	})
	must(t, err)
	if r.Outcome != migratorapi.Failed || !strings.Contains(r.Reason, "interrupted") {
		t.Errorf("%s %q; want failed, with the cause", r.Outcome, r.Reason)
	}
	q.runsOn(t)
	if _, err := os.Stat(cfg.Path); err == nil {
		t.Error("an incomplete trace file was written")
	}
}

func TestTraceFailsIfGuestIsPaused(t *testing.T) {
	q, cfg := tracing(t, 40, 60_000)
	stop := func(e migratorapi.Event) {
		if e.Pass != nil && e.Pass.Number == 3 {
			if _, err := q.execute("stop", nil); err != nil {
				t.Error(err)
			}
		}
	}
	r, err := runTrace(context.Background(), cfg, stop)
	must(t, err)
	if r.Outcome != migratorapi.Failed || !strings.Contains(r.Reason, "stopped while it was traced") {
		t.Errorf("%s %q; want failed, because it was stopped", r.Outcome, r.Reason)
	}
	if status, stops := q.is(); status != "paused" || stops != 1 {
		t.Errorf("the guest is %s after %d stops; want it to stay paused after one stop", status, stops)
	}
}

func TestTraceNeedsRunningGuest(t *testing.T) {
	for _, c := range []struct{ status, migration, want string }{{"paused", "", "only a running guest"},
		{"running", "active", `"active" already`}} {
		q := newFake(t, c.status)
		q.migration = c.migration
		q.run()
		r, err := runTrace(context.Background(), trace.Config{Guest: "g", QMP: q.Path,
			Path: filepath.Join(t.TempDir(), "trace"), Ms: 100}, func(migratorapi.Event) {})
		if err != nil || r.Outcome != migratorapi.Failed || !strings.Contains(r.Reason, c.want) {
			t.Errorf("a guest that is %s, migration %q: %+v, %v; want %q", c.status, c.migration, r, err, c.want)
		}
	}
}

func TestTraceLengthIsValidated(t *testing.T) {
	for _, cfg := range []trace.Config{{Ms: 0}, {Ms: trace.MaxMs + 1}, {Ms: 1000, IntervalMs: -1}} {
		if _, err := runTrace(context.Background(), cfg, func(migratorapi.Event) {}); err == nil {
			t.Errorf("runTrace(%+v) = nil; want an error", cfg)
		}
	}
}

// If the process that records a guest's memory writes is killed, it cannot cancel QEMU's migration. Its pipe closes,
// however, so the migration fails and the guest keeps running.
func TestGuestSurvivesKilledTracer(t *testing.T) {
	const child = "BUMPLESS_TEST_TRACE"
	if encoded := os.Getenv(child); encoded != "" {
		var cfg trace.Config
		must(t, json.Unmarshal([]byte(encoded), &cfg))
		r, err := runTrace(t.Context(), cfg, func(migratorapi.Event) {})
		t.Fatalf("runTrace() = %+v, %v; want the process killed first", r, err)
	}
	q, cfg := tracing(t, 40, 60_000)
	encoded, err := json.Marshal(cfg)
	must(t, err)
	cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), child+"="+string(encoded))
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }) // it may have ended
	migration := func() string {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.migration
	}
	waitUntil(t, "the recording", 10*time.Second, func() bool { return migration() == "active" })
	must(t, cmd.Process.Kill())
	waitUntil(t, "the migration's end", 10*time.Second, func() bool { return migration() == "failed" })
	q.runsOn(t)
}

func TestUnwritableTraceFails(t *testing.T) {
	q, cfg := tracing(t, 40, 100)
	cfg.Path = filepath.Join(t.TempDir(), "none", "trace")
	r, err := runTrace(context.Background(), cfg, func(migratorapi.Event) {})
	if err != nil || r.Outcome != migratorapi.Failed || !strings.Contains(r.Reason, "record the trace") {
		t.Errorf("%+v, %v; want failed because of the file", r, err)
	}
	q.runsOn(t)
}
