package instances

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/loop"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/qmp/qmptest"
)

// stubbornMonitor is the monitor of a copy that will not continue. It counts
// the attempts.
func stubbornMonitor(t *testing.T, path string) *atomic.Int32 {
	t.Helper()
	attempts := new(atomic.Int32)
	qmptest.Serve(t, path, func(qmptest.Command) (string, error) {
		attempts.Add(1)
		return "", errors.New("not now")
	})
	return attempts
}

// newTestHost has no guests.
func newTestHost(t *testing.T) *Host {
	dir, err := os.MkdirTemp("", "cp") // a socket's path is short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	timing := agent.DefaultTiming()
	self, cfg := "host-a", config.NewLive(config.Site{RunDir: dir, Timing: config.Timing(timing.Replicated())})
	return New(Deps{
		Log:              slog.New(slog.DiscardHandler),
		Loop:             loop.New(agent.New(agent.Config{Self: self, Role: replicated.Server, Timing: timing}, clock.Now())),
		Config:           cfg,
		Self:             self,
		Hypervisor:       NewHypervisor(cfg, self, nil),
		MayStart:         func(context.Context) error { return nil },
		ReleaseDisks:     func(string) error { return nil },
		ResumeLatencyMs:  func(string) int { return 0 },
		Say:              func(context.Context, string, replicated.Command) {},
		PartnersNotReady: func(context.Context, []string) map[string]string { return nil },
		Peer:             rpc.NewAbsentClient,
	})
}

func TestContinuingASourceEndsWithItsOrder(t *testing.T) {
	h := newTestHost(t)
	attempts := stubbornMonitor(t, filepath.Join(filepath.Dir(h.Hypervisor.MoveSocket("main1", 7)), "qmp.sock"))
	began := clock.Now()
	h.ResumeSource(t.Context(), agent.ResumeSource{Guest: "main1", Epoch: 7, NotAfter: began + 100*time.Millisecond})
	if took := clock.Now() - began; took < 100*time.Millisecond || took > resumeTimeout/2 {
		t.Errorf("tried for %v; want about 100 ms, the order's time", took)
	}
	if attempts.Load() < 2 {
		t.Errorf("attempts = %d; want it tried again while the order holds", attempts.Load())
	}
}

func TestAnOrderToContinueThatHasEndedIsNotTried(t *testing.T) {
	h := newTestHost(t)
	attempts := stubbornMonitor(t, filepath.Join(filepath.Dir(h.Hypervisor.MoveSocket("main1", 7)), "qmp.sock"))
	h.ResumeSource(t.Context(), agent.ResumeSource{Guest: "main1", Epoch: 7, NotAfter: clock.Now() - time.Millisecond})
	if attempts.Load() != 0 {
		t.Errorf("attempts = %d after the order's end; want 0", attempts.Load())
	}
}

func TestNothingIsStartedOnAHostWhoseWatchdogIsNotArmed(t *testing.T) {
	h := newTestHost(t)
	h.MayStart = func(context.Context) error { return errors.New("the watchdog is not armed") }
	err := h.start(t.Context(), "main1", 7, clock.Now()+time.Minute, hostSettings{}, false)
	if err == nil || !strings.Contains(err.Error(), "not armed") {
		t.Errorf("start() = %v; want that the watchdog is not armed", err)
	}
}
