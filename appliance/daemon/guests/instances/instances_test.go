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
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/guests/firmwarestate"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/qmp/qmptest"
)

// failingMonitor serves a fake QEMU monitor that rejects every command. It returns the number of attempts.
func failingMonitor(t *testing.T, path string) *atomic.Int32 {
	t.Helper()
	attempts := new(atomic.Int32)
	qmptest.Serve(t, path, func(qmptest.Command) (string, error) {
		attempts.Add(1)
		return "", errors.New("not now")
	})
	return attempts
}

// newTestHost returns a Host without guests.
func newTestHost(t *testing.T) *Host {
	dir, err := os.MkdirTemp("", "cp") // t.TempDir is too long for a socket path
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	timing := agent.DefaultTiming()
	self, cfg := "host-a", config.NewLive(config.Site{RunDir: dir, Timing: config.Blank().Timing})
	return New(Deps{
		Log: slog.New(slog.DiscardHandler),
		Loop: loop.New(
			agent.New(agent.Config{Self: self, Role: replicated.Server, Timing: timing}, clock.Now())),
		Config:     cfg,
		Self:       self,
		Hypervisor: NewHypervisor(cfg, self, nil),
		MayStart:   func(context.Context) error { return nil },
		OpenDisks: func(context.Context, vm.Spec, *agent.Claim, bool) (func(), error) {
			return func() {}, nil
		},
		ResumeLatencyMs: func(string) int { return 0 },
		Firmware:        &firmwarestate.Keeper{},
		Peer:            rpc.NewAbsentClient,
		Submit:          func(context.Context, replicated.Command) error { return nil },
	})
}

func TestResumeRetriesUntilDeadline(t *testing.T) {
	h := newTestHost(t)
	attempts := failingMonitor(t, filepath.Join(filepath.Dir(h.Hypervisor.MoveSocket("main1", 7)), "qmp.sock"))
	began := clock.Now()
	h.ResumeSource(t.Context(), agent.ResumeSource{Guest: "main1", Epoch: 7, NotAfter: began + 100*time.Millisecond})
	if took := clock.Now() - began; took < 100*time.Millisecond || took > resumeTimeout/2 {
		t.Errorf("tried for %v; want about 100 ms, the action's deadline", took)
	}
	if attempts.Load() < 2 {
		t.Errorf("attempts = %d; want retries until the deadline", attempts.Load())
	}
}

func TestExpiredResumeIsNotAttempted(t *testing.T) {
	h := newTestHost(t)
	attempts := failingMonitor(t, filepath.Join(filepath.Dir(h.Hypervisor.MoveSocket("main1", 7)), "qmp.sock"))
	h.ResumeSource(t.Context(), agent.ResumeSource{Guest: "main1", Epoch: 7, NotAfter: clock.Now() - time.Millisecond})
	if attempts.Load() != 0 {
		t.Errorf("attempts = %d after the deadline; want 0", attempts.Load())
	}
}

func TestNoStartWithUnarmedWatchdog(t *testing.T) {
	h := newTestHost(t)
	h.MayStart = func(context.Context) error { return errors.New("the watchdog is not armed") }
	err := h.start(t.Context(), "main1", 7, clock.Now()+time.Minute, hostSettings{}, false)
	if err == nil || !strings.Contains(err.Error(), "not armed") {
		t.Errorf("start() = %v; want that the watchdog is not armed", err)
	}
}

// An unknown guest seems to have no disks and no firmware state. If its definition arrived during the start, it would
// run without their checks.
func TestUnknownGuestIsRefusedBeforeItsDisksAreChecked(t *testing.T) {
	h := newTestHost(t)
	h.OpenDisks = func(context.Context, vm.Spec, *agent.Claim, bool) (func(), error) {
		return nil, errors.New("the disks were checked")
	}
	err := h.start(t.Context(), "main1", 7, clock.Now()+time.Minute, hostSettings{}, false)
	if err == nil || !strings.Contains(err.Error(), "not in this host's configuration") {
		t.Errorf("start() = %v; want that the guest is unknown", err)
	}
}
