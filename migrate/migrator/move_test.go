package migrator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/link/linktest"
	"bumpless/migrate/link/pairtest"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/move"
	"bumpless/migrate/policy"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// bench is a move between two fake QEMUs.
type bench struct {
	t           testing.TB
	src, dst    *fakeQEMU
	site        *linktest.Site
	source      migratorapi.SourceConfig
	destination migratorapi.DestinationConfig
	ask         func(context.Context) error
	on, runs    <-chan struct{} // signals from the daemon; see move.Daemon
	moves       chan move.Order
	valve       *pairtest.Valve
	lans        func(address string) []string // returns the addresses that the source dials instead of the test proxy's
	onEvent     func(side string, e migratorapi.Event)
	strangers   func(address string) // connects unknown clients before the source
	measured    bool                 // the policy gets the real measurements of the link

	stopSource, stopDestination context.CancelCauseFunc
	results                     [2]chan migratorapi.Result
	refused                     chan string // connections that the destination refused
}

// runSource runs the source's side of a move as Main does.
func runSource(ctx context.Context, c migratorapi.SourceConfig, d move.Daemon) (migratorapi.Result, error) {
	return move.RunSource(ctx, c, sourceOf(c), nil, d)
}

func runDestination(
	ctx context.Context, c migratorapi.DestinationConfig, report func(migratorapi.Event),
) (migratorapi.Result, error) {
	return move.RunDestination(ctx, c, destinationOf(c), move.Daemon{Report: report})
}

func newBench(t testing.TB) *bench {
	t.Helper()
	b := &bench{t: t, src: newFake(t, "running"), dst: newFake(t, "inmigrate"), site: linktest.NewSite(t),
		valve: pairtest.NewValve(t), refused: make(chan string, 100)}
	b.source = migratorapi.SourceConfig{Move: "m", Guest: "g", QMP: b.src.Path, RunDir: t.TempDir(), Policy: "precopy",
		TLS: pairtest.Files(b.site, "src"), Peer: "dst",
		BudgetMs: 2000, MarginMs: 50, PassIntervalMs: 20}
	b.destination = migratorapi.DestinationConfig{Move: "m", Guest: "g", QMP: b.dst.Path,
		TLS: pairtest.Files(b.site, "dst"), Peer: "src", Listen: []string{"127.0.0.1:0"}}
	return b
}

// begin starts both sides of the move. Their connections go through the valve, a proxy that the test can block.
func (b *bench) begin() {
	b.t.Helper()
	b.src.run()
	b.dst.run()
	var ctx [2]context.Context
	ctx[0], b.stopSource = context.WithCancelCause(context.Background())
	ctx[1], b.stopDestination = context.WithCancelCause(context.Background())
	var running sync.WaitGroup // both sides must close the memory file before the next test opens one
	b.t.Cleanup(func() { b.stopSource(nil); b.stopDestination(nil); running.Wait() })
	b.results = [2]chan migratorapi.Result{make(chan migratorapi.Result, 1), make(chan migratorapi.Result, 1)}
	addresses := make(chan []string, 1)
	running.Go(func() {
		r, err := runDestination(ctx[1], b.destination, func(e migratorapi.Event) {
			if len(e.Addresses) > 0 {
				addresses <- e.Addresses
			}
			if e.Phase == migratorapi.Connecting && e.Result != nil {
				b.refused <- e.Result.Reason
			}
			b.notify("destination", e)
		})
		b.results[1] <- ended(r, err)
	})
	select {
	case a := <-addresses:
		if b.strangers != nil {
			b.strangers(a[0])
		}
		if b.lans == nil {
			b.lans = func(a string) []string { return []string{b.valve.To(a)} }
		}
		b.source.Addresses = b.lans(a[0])
	case <-time.After(10 * time.Second):
		b.t.Fatal("the destination does not listen")
	}
	running.Go(func() {
		r, err := runSource(ctx[0], b.source, b.daemon())
		b.results[0] <- ended(r, err)
	})
}

// daemon returns the fake daemon for the source.
func (b *bench) daemon() move.Daemon {
	return move.Daemon{Report: func(e migratorapi.Event) { b.notify("source", e) }, AllowStop: b.ask, GoOn: b.on,
		Runs: b.runs, Move: b.moves, Measurements: b.fixMeasurements}
}

// fixMeasurements gives the policy an idle link of 100 MB/s, unless b.measured is set. What a move measures on a busy
// machine would decide whether it stops the guest or is refused.
func (b *bench) fixMeasurements(s *policy.Situation) {
	if b.measured {
		return
	}
	s.LinkBytesPerS, s.ContentBytesPerS, s.InFlightBytes, s.Lag = 100e6, 0, 0, 0
	s.FreshBytes, s.Fixed = s.ArrivedBytes, time.Duration(b.source.FixedMs)*time.Millisecond
}

func ended(r migratorapi.Result, err error) migratorapi.Result {
	if err != nil {
		r.Outcome, r.Reason = migratorapi.Failed, err.Error()
	}
	return r
}

func (b *bench) notify(side string, e migratorapi.Event) {
	if b.onEvent != nil {
		b.onEvent(side, e)
	}
}

func (b *bench) result(side int) migratorapi.Result {
	b.t.Helper()
	select {
	case r := <-b.results[side]:
		return r
	case <-time.After(30 * time.Second):
		b.t.Fatalf("a migrator did not exit; remaining goroutines:\n%s", strings.Join(moveGoroutines(), "\n\n"))
		return migratorapi.Result{}
	}
}

func (b *bench) committed() bool {
	_, err := os.Stat(filepath.Join(b.source.RunDir, migratorapi.CommittedMarker))
	return err == nil
}

// guest checks where the guest runs: "src", "dst", or "" for neither host.
func (b *bench) guest(where string) {
	b.t.Helper()
	src, _ := b.src.is()
	dst, _ := b.dst.is()
	want := map[string][2]bool{"src": {true, false}, "dst": {false, true}, "": {false, false}}[where]
	if have := [2]bool{src == "running", dst == "running"}; have != want {
		b.t.Errorf("source %s, destination %s; want the guest to run at %q", src, dst, where)
	}
}

// On a high-latency link, each TLS handshake noticeably lengthens the move, so the handshakes of all connections must
// be concurrent.
func TestSpeedHandshakesAreConcurrent(t *testing.T) {
	const delay, connections = 150 * time.Millisecond, 8
	b := newBench(t)
	b.source.Connections = connections
	b.valve.Delay.Store(int64(delay))
	streams := make(chan float64, 1)
	b.onEvent = func(side string, e migratorapi.Event) {
		if side == "source" && e.Phase == migratorapi.Streaming && b.valve.Delay.Swap(0) > 0 {
			streams <- e.AtMs
		}
	}
	b.begin()
	if r := b.result(0); r.Outcome != migratorapi.Moved {
		t.Fatalf("%+v; want moved", r)
	}
	if took := <-streams; took > 0.75*connections*migratorapi.Ms(2*delay) {
		t.Errorf("%d connections with a one-way delay of %v took %.0f ms; want about 2 round trips, not %d",
			connections, delay, took, connections)
	}
}

func TestMoveCopiesAllMemory(t *testing.T) {
	for _, policy := range []string{"precopy", "delayed", "bumpless"} {
		for _, connections := range []int{1, 2, 5} {
			b := newBench(t)
			b.source.Policy, b.source.Connections, b.src.hot = policy, connections, 40
			b.measured, b.source.BudgetMs = true, 20_000
			b.begin()
			s, d := b.result(0), b.result(1)
			if s.Outcome != migratorapi.Moved || d.Outcome != migratorapi.Moved || !s.DigestEqual || !b.committed() {
				t.Fatalf("%s, %d connections: %+v, %+v; want moved", policy, connections, s, d)
			}
			b.guest("dst")
			if s.RAMBytes != fakePages*4096 || s.LinkBytes == 0 || s.Passes < 2 || s.StopMs <= 0 ||
				s.Parts.ReadyMs > s.Parts.RunningMs {
				t.Errorf("%s: figures %+v", policy, s)
			}
			if !maps.Equal(b.src.image(), b.dst.image()) {
				t.Errorf("%s: the destination's memory is not the source's", policy)
			}
		}
	}
}

// image returns a copy of the guest's non-zero pages.
func (q *fakeQEMU) image() map[uint64]uint32 {
	q.mu.Lock()
	defer q.mu.Unlock()
	m := maps.Clone(q.memory)
	maps.DeleteFunc(m, func(_ uint64, fill uint32) bool { return fill == 0 })
	return m
}

// The destination's answers can overtake the source. Its READY message can arrive before the source's last write has
// returned, and its RUNNING message can arrive together with the close of the connection. Neither may fail the move.
func TestEarlyAnswersAreNotFailures(t *testing.T) {
	for i := range 15 {
		b := newBench(t)
		b.source.PassIntervalMs, b.source.Connections = 1, 1
		b.begin()
		if s, d := b.result(0), b.result(1); s.Outcome != migratorapi.Moved || d.Outcome != migratorapi.Moved {
			t.Fatalf("move %d: source %s %q, destination %s %q; want moved", i, s.Outcome, s.Reason, d.Outcome,
				d.Reason)
		}
	}
}

func TestStalledLinkRollsBackInBudget(t *testing.T) {
	stallInTheStopPhase(t, 2000)
}

func TestSpeedRollbackWithin50ms(t *testing.T) { stallInTheStopPhase(t, 50) }

// stallInTheStopPhase blocks the link just before the guest is stopped, so that the move misses its deadline of 250 ms.
// It checks that the guest runs again within the following marginMs.
func stallInTheStopPhase(t *testing.T, marginMs int) {
	b := newBench(t)
	budgetMs := 250 + marginMs
	b.source.BudgetMs, b.source.MarginMs = budgetMs, marginMs
	b.src.hot = 20
	b.ask = func(context.Context) error { b.valve.Shut(); return nil }
	b.begin()
	r := b.result(0)
	if r.Outcome != migratorapi.RolledBack || r.StopMs > float64(budgetMs) || r.StopMs < 200 ||
		!strings.Contains(r.Reason, "the deadline passed") {
		t.Errorf("%s after %.1f ms: %q; want rolled back between 200 and %d ms", r.Outcome, r.StopMs, r.Reason,
			budgetMs)
	}
	b.guest("src")
	if b.committed() {
		t.Error("the move is marked as committed")
	}
	b.valve.Open()
	if d := b.result(1); d.Outcome != migratorapi.Failed {
		t.Errorf("the destination's outcome is %s; want failed", d.Outcome)
	}
	b.guest("src")
}

func TestDaemonExitBeforeCommit(t *testing.T) {
	for phase, want := range map[migratorapi.Phase]migratorapi.Outcome{migratorapi.Streaming: migratorapi.Failed,
		migratorapi.AskingStop: migratorapi.Failed, migratorapi.Stopped: migratorapi.RolledBack,
		migratorapi.Draining: migratorapi.RolledBack, migratorapi.AtReady: migratorapi.RolledBack} {
		b := newBench(t)
		b.source.BudgetMs, b.source.PauseAt = 20_000, phase
		b.source.PassIntervalMs = 100
		var once sync.Once
		b.onEvent = func(side string, e migratorapi.Event) {
			if side == "source" && e.Phase == phase {
				once.Do(func() {
					go func() {
						time.Sleep(30 * time.Millisecond) // let the source enter the phase
						b.stopSource(errors.New("the daemon is gone"))
					}()
				})
			}
		}
		if phase == migratorapi.AskingStop {
			b.ask = func(ctx context.Context) error { <-ctx.Done(); return context.Cause(ctx) }
		}
		b.begin()
		r := b.result(0)
		if r.Outcome != want || r.StopMs > 10_000 || !strings.Contains(r.Reason, "the daemon is gone") {
			t.Errorf("%s: %s after %.1f ms: %q; want %s at once, with the reason", phase, r.Outcome, r.StopMs, r.Reason,
				want)
		}
		b.guest("src")
		if d := b.result(1); d.Outcome != migratorapi.Failed || b.committed() {
			t.Errorf("%s: destination %s, committed %v; want failed, false", phase, d.Outcome, b.committed())
		}
	}
}

func TestDaemonExitAfterCommit(t *testing.T) {
	b := newBench(t)
	b.onEvent = func(side string, e migratorapi.Event) {
		if e.Phase == migratorapi.Committed && side == "source" {
			b.stopSource(errors.New("the daemon is gone"))
		}
		if e.Phase == migratorapi.Committed && side == "destination" {
			b.stopDestination(errors.New("the daemon is gone"))
		}
	}
	b.begin()
	if s, d := b.result(0), b.result(1); s.Outcome != migratorapi.Moved || d.Outcome != migratorapi.Moved {
		t.Errorf("source %s %q, destination %s %q; want moved", s.Outcome, s.Reason, d.Outcome, d.Reason)
	}
	b.guest("dst")
}

func TestUnansweredCommitIsInDoubt(t *testing.T) {
	b := newBench(t)
	b.onEvent = func(side string, e migratorapi.Event) {
		if side == "destination" && e.Phase == migratorapi.Committed {
			b.valve.Shut()
		}
	}
	b.begin()
	if r := b.result(0); r.Outcome != migratorapi.InDoubt || !b.committed() {
		t.Errorf("%s %q, committed %v; want in doubt and committed", r.Outcome, r.Reason, b.committed())
	}
	b.guest("dst")
}

func TestFailedResumeIsInDoubt(t *testing.T) {
	b := newBench(t)
	b.dst.refuseCont = 1
	b.begin()
	s, d := b.result(0), b.result(1)
	if s.Outcome != migratorapi.InDoubt || d.Outcome != migratorapi.Failed ||
		!strings.Contains(s.Reason, "not finalized") {
		t.Errorf("source %s %q, destination %s; want in doubt with QEMU's error, and failed", s.Outcome, s.Reason,
			d.Outcome)
	}
	b.guest("")
}

func TestDestinationFailureKeepsGuest(t *testing.T) {
	for _, c := range []struct {
		name    string
		change  func(b *bench)
		outcome migratorapi.Outcome
		why     string
	}{
		{"QEMU cannot load the guest", func(b *bench) { b.dst.failLoad = true }, migratorapi.RolledBack,
			"could not load"},
		{"QEMU dies while it streams", func(b *bench) {
			b.onEvent = func(side string, e migratorapi.Event) {
				if side == "source" && e.Pass != nil {
					b.dst.die()
				}
			}
			// The budget is too small, so the move keeps sending memory until it is refused. That takes long enough for
			// QEMU's exit to be noticed.
			b.source.Policy, b.source.BudgetMs, b.source.FixedMs, b.src.hot = "bumpless", 51, 1, 400
			b.source.PassIntervalMs = 500
		}, migratorapi.Failed, ""},
		{"QEMU dies at READY", func(b *bench) {
			b.source.PauseAt = migratorapi.AtReady
			b.source.BudgetMs = 300
			b.onEvent = func(side string, e migratorapi.Event) {
				if side == "source" && e.Phase == migratorapi.AtReady {
					b.dst.die()
				}
			}
		}, migratorapi.RolledBack, ""},
		{"it is aborted while it drains", func(b *bench) {
			b.destination.PauseAt = migratorapi.Draining
			b.onEvent = func(side string, e migratorapi.Event) {
				if side == "destination" && e.Phase == migratorapi.Draining {
					b.stopDestination(errors.New("no more"))
				}
			}
		}, migratorapi.RolledBack, ""},
		{"less RAM than the guest has", func(b *bench) {
			b.destination.RAMBytes, b.source.PassIntervalMs = 1<<20, 1000 // refused well before the second pass
		}, migratorapi.Refused, "1 MiB are allowed"},
		{"another move", func(b *bench) { b.destination.Move = "x" }, migratorapi.Failed, ""},
	} {
		b := newBench(t)
		c.change(b)
		b.begin()
		r := b.result(0)
		if r.Outcome != c.outcome || !strings.Contains(r.Reason, c.why) || b.committed() {
			t.Errorf("%s: %s %q, committed %v; want %s because of %q", c.name, r.Outcome, r.Reason, b.committed(),
				c.outcome, c.why)
		}
		b.guest("src")
	}
}

// QEMU rejects `cont` until its migration has fully failed, so the rollback must retry.
func TestRollbackRetriesCont(t *testing.T) {
	b := newBench(t)
	b.source.BudgetMs, b.source.PauseAt, b.src.refuseCont = 200, migratorapi.Draining, 20
	b.begin()
	if r := b.result(0); r.Outcome != migratorapi.RolledBack || r.StopMs > 2000 {
		t.Errorf("%s after %.1f ms: %q; want rolled back, twenty refusals later", r.Outcome, r.StopMs, r.Reason)
	}
	b.guest("src")
}

// If the migrator stops reading the stream, QEMU blocks in a write while it holds its global lock, and accepts
// no command. The rollback must therefore close the stream before it resumes the guest.
func TestRollbackUnblocksQEMU(t *testing.T) {
	b := newBench(t)
	b.src.garbled = true
	b.begin()
	if r := b.result(0); r.Outcome != migratorapi.RolledBack || r.StopMs > 2000 ||
		!strings.Contains(r.Reason, "page header at offset") {
		t.Errorf("%s after %.1f ms: %q; want rolled back at once because of the page header", r.Outcome, r.StopMs,
			r.Reason)
	}
	b.guest("src")
}

// If another client pauses the guest during a move, QEMU finishes its migration stream by itself. The move must fail
// and leave the guest paused.
func TestPausedGuestStaysPaused(t *testing.T) {
	b := newBench(t)
	// The budget is too small for this guest, so the move keeps sending memory and never stops the guest.
	b.source.BudgetMs, b.source.FixedMs, b.src.hot, b.source.Policy = 51, 1, 400, "bumpless"
	var once sync.Once
	b.onEvent = func(side string, e migratorapi.Event) {
		if e.Pass != nil {
			once.Do(func() { _, _ = b.src.execute("stop", nil) }) // the fake QEMU never rejects stop
		}
	}
	b.begin()
	if r := b.result(0); r.Outcome != migratorapi.Failed || b.committed() {
		t.Errorf("%s %q, committed %v; want failed", r.Outcome, r.Reason, b.committed())
	}
	b.guest("")
}

func TestSourceCrashStartsNoInstance(t *testing.T) {
	for _, phase := range []migratorapi.Phase{migratorapi.Streaming, migratorapi.Draining} {
		b := newBench(t)
		b.source.PauseAt, b.source.BudgetMs = phase, 300
		b.onEvent = func(side string, e migratorapi.Event) {
			if side == "source" && e.Phase == phase {
				b.src.die()
			}
		}
		b.begin()
		r := b.result(0)
		if d := b.result(1); r.Outcome != migratorapi.Failed || d.Outcome != migratorapi.Failed || b.committed() {
			t.Errorf("%s: source %s %q, destination %s; want failed both", phase, r.Outcome, r.Reason, d.Outcome)
		}
		b.guest("")
	}
}

func TestSourceRefusesExcessRAM(t *testing.T) {
	b := newBench(t)
	b.source.RAMBytes = 1 << 20
	b.begin()
	if r := b.result(0); r.Outcome != migratorapi.Refused || !strings.Contains(r.Reason, "1 MiB are allowed") {
		t.Errorf("%s %q; want refused because of its RAM", r.Outcome, r.Reason)
	}
	b.guest("src")
}

func TestTCGWithTwoBackendsIsRefused(t *testing.T) {
	for _, c := range []struct {
		kvm      bool
		backends string
		want     migratorapi.Outcome
	}{
		{false, `[{"id": "node0"}, {"id": "node1"}]`, migratorapi.Refused},
		{true, `[{"id": "node0"}, {"id": "node1"}]`, migratorapi.Moved},
		{false, `[{"id": "pc.ram"}]`, migratorapi.Moved},
	} {
		b := newBench(t)
		b.src.kvm, b.src.backends = c.kvm, c.backends
		b.begin()
		r := b.result(0)
		if r.Outcome != c.want || c.want == migratorapi.Refused && !strings.Contains(r.Reason, "2 memory backends") {
			t.Errorf("KVM %t, backends %s: %s %q; want %s", c.kvm, c.backends, r.Outcome, r.Reason, c.want)
		}
		if _, stops := b.src.is(); c.want == migratorapi.Refused && stops != 0 {
			t.Errorf("the guest was stopped %d times; want never", stops)
		}
	}
}

func TestSlowStopRollsBack(t *testing.T) {
	b := newBench(t)
	b.source.BudgetMs, b.src.stopTakes = 200, 400*time.Millisecond
	b.begin()
	if r := b.result(0); r.Outcome != migratorapi.RolledBack {
		t.Errorf("%s %q; want rolled back", r.Outcome, r.Reason)
	}
	b.guest("src")
}

// QEMU's `stop` command releases the global lock while the vCPUs halt. The migration thread can then take the lock and
// block on writing the last pages. The source must keep reading the stream during the command, or the command is never
// answered.
func TestStreamIsReadDuringStop(t *testing.T) {
	b := newBench(t)
	b.source.BudgetMs, b.src.hot, b.src.stopLate = 10_000, fakePages, true
	b.begin()
	if r := b.result(0); r.Outcome != migratorapi.Moved || r.StopMs > 5000 {
		t.Errorf("%s after a stop of %.0f ms: %q; want moved within half of the budget", r.Outcome, r.StopMs, r.Reason)
	}
	b.guest("dst")
}

func TestLargeHotSetIsRefused(t *testing.T) {
	b := newBench(t)
	b.source.Policy, b.source.BudgetMs, b.src.hot = "bumpless", 80, 300
	b.source.FixedMs = 60
	b.begin()
	r := b.result(0)
	_, stops := b.src.is()
	if r.Outcome != migratorapi.Refused || stops != 0 || !strings.Contains(r.Reason, "needs a budget of") {
		t.Errorf("%s %q after %d stops; want refused with what would help, no stop", r.Outcome, r.Reason, stops)
	}
	b.guest("src")
}

func TestDeniedStopIsRefusal(t *testing.T) {
	b := newBench(t)
	b.ask = func(context.Context) error { return errors.New("its partner is not healthy") }
	b.begin()
	_, stops := b.src.is()
	if r := b.result(0); r.Outcome != migratorapi.Refused || stops != 0 || !strings.Contains(r.Reason, "partner") {
		t.Errorf("%s %q; want refused because of the partner", r.Outcome, r.Reason)
	}
	b.guest("src")
}

func TestLinkBreakBeforeGrant(t *testing.T) {
	b := newBench(t)
	b.ask = func(context.Context) error {
		b.stopDestination(errors.New("no more"))
		<-time.After(200 * time.Millisecond)
		return nil
	}
	b.begin()
	r := b.result(0)
	if _, stops := b.src.is(); r.Outcome != migratorapi.Failed || stops != 0 {
		t.Errorf("%s %q after %d stops; want failed, no stop", r.Outcome, r.Reason, stops)
	}
}

func TestUnknownClientsAreRejected(t *testing.T) {
	b := newBench(t)
	b.strangers = func(address string) {
		for range 8 { // idle clients that send nothing
			c, err := net.Dial("tcp", address)
			must(t, err)
			t.Cleanup(func() { c.Close() })
		}
		for _, f := range []link.Files{pairtest.Files(linktest.NewSite(t), "src"), pairtest.Files(b.site, "host-c")} {
			config, err := f.Load()
			must(t, err)
			config.InsecureSkipVerify = true
			raw, err := net.Dial("tcp", address)
			must(t, err)
			c, err := link.Client(raw.(*net.TCPConn), config, "dst", new(link.Meter))
			must(t, err)
			_ = c.Handshake() // in TLS 1.3, the server rejects a client certificate only after the client's handshake
			_, _ = io.Copy(io.Discard, c)
			raw.Close()
			select {
			case why := <-b.refused:
				if !strings.Contains(why, "refused") || !strings.Contains(why, "certificate") {
					t.Errorf("refused because of %q; want the certificate", why)
				}
			case <-time.After(5 * time.Second):
				t.Fatal("a stranger was not reported")
			}
		}
	}
	begun := time.Now()
	b.begin()
	if r := b.result(0); r.Outcome != migratorapi.Moved || time.Since(begun) > 5*time.Second {
		t.Errorf("%s %q after %v; want moved without waiting for strangers", r.Outcome, r.Reason, time.Since(begun))
	}
}

func TestInvalidConfigIsRejected(t *testing.T) {
	for name, change := range map[string]func(*migratorapi.SourceConfig){
		"an unknown policy":          func(c *migratorapi.SourceConfig) { c.Policy = "fastest" },
		"no budget":                  func(c *migratorapi.SourceConfig) { c.BudgetMs = 0 },
		"a margin above the budget":  func(c *migratorapi.SourceConfig) { c.MarginMs = 5000 },
		"too many connections":       func(c *migratorapi.SourceConfig) { c.Connections = 17 },
		"a negative resume latency":  func(c *migratorapi.SourceConfig) { c.ResumeLatencyMs = -1 },
		"a pass interval of a day":   func(c *migratorapi.SourceConfig) { c.PassIntervalMs = 86_400_000 },
		"a negative bound of memory": func(c *migratorapi.SourceConfig) { c.HeldMiB = -1 },
	} {
		c := migratorapi.SourceConfig{BudgetMs: 100, Policy: "precopy"}
		change(&c)
		if _, err := runSource(context.Background(), c, move.Daemon{Report: func(migratorapi.Event) {}}); err == nil {
			t.Errorf("%s: runSource() = nil; want an error", name)
		}
	}
}

func TestOnlyRunningGuestIsMoved(t *testing.T) {
	for _, c := range []struct{ status, migration string }{{"paused", ""}, {"running", "active"},
		{"running", "cancelling"}} {
		b := newBench(t)
		b.src.mu.Lock()
		b.src.status, b.src.migration = c.status, c.migration
		b.src.mu.Unlock()
		b.begin()
		if r := b.result(0); r.Outcome != migratorapi.Failed || !strings.Contains(r.Reason,
			fmt.Sprintf("%q", map[bool]string{true: c.migration, false: c.status}[c.status == "running"])) {
			t.Errorf("%+v: %s %q; want failed with the state's name", c, r.Outcome, r.Reason)
		}
	}
}

// A move must work if either side has no cache of sent pages, like a release that cannot send pages as deltas.
func TestMoveWithoutDeltaCache(t *testing.T) {
	for _, c := range [][2]int{{-1, 0}, {0, -1}, {1, 1}} {
		b := newBench(t)
		b.source.Policy, b.src.hot = "bumpless", 40
		b.source.DeltaCacheMiB, b.destination.DeltaCacheMiB = c[0], c[1]
		b.begin()
		if s, d := b.result(0), b.result(1); s.Outcome != migratorapi.Moved || d.Outcome != migratorapi.Moved ||
			!s.DigestEqual {
			t.Errorf("caches of %v MiB: %s %q, %s %q; want moved", c, s.Outcome, s.Reason, d.Outcome, d.Reason)
		}
		b.guest("dst")
	}
}

// The link can break or the destination can abort after the destination has reported that it is ready. The source must
// not commit the move then, because a commit is irrevocable, and the guest would stay paused until the cluster has
// decided where it runs.
func TestNoCommitAfterDestinationLoss(t *testing.T) {
	b := newBench(t)
	on := make(chan struct{})
	b.source.PauseAt, b.on, b.source.BudgetMs = migratorapi.AtReady, on, 20_000
	b.onEvent = func(side string, e migratorapi.Event) {
		if side == "source" && e.Phase == migratorapi.AtReady {
			b.stopDestination(errors.New("its host goes down"))
			time.AfterFunc(500*time.Millisecond, func() { close(on) }) // the destination has exited by then
		}
	}
	b.begin()
	if r := b.result(0); r.Outcome != migratorapi.RolledBack || r.StopMs > 5000 || b.committed() {
		t.Errorf("%s after %.1f ms: %q, committed %v; want rolled back, not committed", r.Outcome, r.StopMs, r.Reason,
			b.committed())
	}
	b.guest("src")
}

// The destination's TCP stack acknowledges pages long before a slow QEMU reads them. The source must not stop the guest
// until QEMU has caught up. This test needs an idle machine. On a busy one, all pages of this small guest may still be
// queued when the source measures the destination's delay (see pages.Table.BulkSent), and the move is then rolled back.
func TestSpeedSlowDestinationDelaysStop(t *testing.T) {
	b := newBench(t)
	b.source.Policy, b.source.BudgetMs, b.source.MarginMs = "bumpless", 1000, 300
	b.measured = true
	b.dst.slow = 4 * time.Millisecond // for each page: 1.4 s in all
	b.begin()
	if r := b.result(0); r.Outcome != migratorapi.Moved || r.StopMs > 1000 {
		t.Errorf("%s after a stop of %.0f ms: %q; want moved within 1000 ms", r.Outcome, r.StopMs, r.Reason)
	}
}

func TestFirmwareMismatchIsRefused(t *testing.T) {
	b := newBench(t)
	b.dst.table = "Block Name    PSize              Offset               Used              Total                HVA  RO\n" +
		"pc.old    4 KiB  0x0000000000000000 0x000000000a000000 0x000000000a000000 0x00007f9025fff000  rw\n"
	b.begin()
	r := b.result(0)
	if r.Outcome != migratorapi.Refused ||
		!strings.Contains(r.Reason, "memory pc.ram at its source, and none of that name here") {
		t.Errorf("%s %q; want it refused by the destination", r.Outcome, r.Reason)
	}
	if _, stops := b.src.is(); stops != 0 {
		t.Errorf("the guest was stopped %d times; want never", stops)
	}
	b.guest("src")
}
