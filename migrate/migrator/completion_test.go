package migrator

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/qemu"
)

// If the destination's migrator dies after it has loaded the guest, the daemon can start the guest with
// RunLoaded once it knows that the source has committed.
func TestRunLoadedStartsGuest(t *testing.T) {
	b := newBench(t)
	ready := make(chan struct{})
	// The destination pauses before it reports that it is ready, so the source never commits and only this test can
	// start the guest.
	b.source.BudgetMs, b.destination.PauseAt = 20_000, migratorapi.AtReady
	b.onEvent = func(side string, e migratorapi.Event) {
		if side == "destination" && e.Phase == migratorapi.AtReady {
			close(ready)
		}
	}
	b.begin()
	select {
	case <-ready:
	case <-time.After(30 * time.Second):
		t.Fatal("the destination is not ready")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	must(t, qemu.RunLoaded(ctx, b.dst.Path))
	if s, _ := b.dst.is(); s != "running" {
		t.Errorf("the guest is %s; want running", s)
	}
	must(t, qemu.RunLoaded(ctx, b.dst.Path)) // a second call is harmless
	b.stopDestination(errors.New("the test is over"))
	b.result(0)
}

func TestRunLoadedRejectsUnloadedGuest(t *testing.T) {
	for _, c := range []struct{ status, migration string }{
		{"inmigrate", "active"}, {"inmigrate", ""}, {"paused", "active"}, {"paused", "failed"}, {"paused", ""},
		{"shutdown", "completed"}, {"internal-error", "completed"},
	} {
		q := newFake(t, c.status)
		q.migration = c.migration
		q.run()
		err := qemu.RunLoaded(context.Background(), q.Path)
		if err == nil || !strings.Contains(err.Error(), "want paused, and completed") {
			t.Errorf("%s, migration %q: qemu.RunLoaded() = %v; want a refusal", c.status, c.migration, err)
		}
		if s, _ := q.is(); s == "running" {
			t.Errorf("%s, migration %q: the guest runs", c.status, c.migration)
		}
	}
}

func TestRunLoadedReportsFailedCont(t *testing.T) {
	q := newFake(t, "paused")
	q.migration, q.refuseCont = "completed", 1
	q.run()
	if err := qemu.RunLoaded(context.Background(), q.Path); err == nil {
		t.Error("qemu.RunLoaded() = nil although QEMU refused; want its refusal")
	}
}

// If the destination does not confirm the COMMIT message, the source must keep QEMU's migration stream open. Otherwise
// the source's QEMU would take its disk locks back, and the destination could not run the guest.
func TestUnansweredCommitKeepsStream(t *testing.T) {
	for why, then := range map[string]func(h *host){
		"the link breaks": func(h *host) {},
		"the migrator gives up": func(h *host) {
			_ = link.Write(h.conn, link.Frame{Type: link.Abort, Body: []byte("another connection broke")})
			h.until(0)
		},
	} {
		t.Run(why, func(t *testing.T) { holdsItsStream(t, then) })
	}
}

// holdsItsStream checks that the source keeps QEMU's migration stream open if the destination does not confirm the
// COMMIT message. The function then is what the fake destination does instead.
func holdsItsStream(t *testing.T, then func(h *host)) {
	b := newBench(t)
	runs := make(chan struct{})
	b.source.CommitAgain, b.runs = true, runs
	b.onEvent = func(_ string, e migratorapi.Event) {
		if e.Phase == migratorapi.Unanswered {
			time.AfterFunc(50*time.Millisecond, func() {
				b.src.mu.Lock()
				defer b.src.mu.Unlock()
				if b.src.migration != "active" {
					t.Errorf("the source's migration is %q; want it active", b.src.migration)
				}
				close(runs)
			})
		}
	}
	r := b.playDestination(func(h *host) {
		h.greet("m")
		f, _ := h.until(link.Digest)
		_ = link.Write(h.conn, link.Frame{Type: link.Ready, Body: f.Body})
		h.until(link.Commit)
		then(h)
	})
	if r.Outcome != migratorapi.Moved || r.StopMs < 50 || !strings.Contains(r.Reason, "the daemons confirmed") {
		t.Errorf("%s after %.0f ms: %q; want moved, as confirmed by the daemons", r.Outcome, r.StopMs, r.Reason)
	}
	if s, _ := b.src.is(); s != "paused" {
		t.Errorf("the source's guest is %s; want paused", s)
	}
}
