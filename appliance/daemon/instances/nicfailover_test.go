package instances

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/vm/qemu/nicfailover"
	"bumpless/ha/agent"
	"bumpless/migrate/qmp/qmptest"
)

// After a move, the guest's network card is hot-plugged once, after a short delay. If QEMU refuses, the hot-plug is
// retried after a longer delay.
func TestMovedGuestGetsItsNetworkCard(t *testing.T) {
	h := newTestHost(t)
	monitor, asked := h.Hypervisor.DaemonSocket("main1", 7), 0
	qmptest.Serve(t, monitor, func(c qmptest.Command) (string, error) {
		if c.Execute == "qom-list" {
			return "[]", nil
		}
		if asked++; asked == 1 {
			return "", errors.New("device_add not allowed while migrating")
		}
		return "", nil
	})
	if err := nicfailover.Keep(filepath.Dir(monitor), []nicfailover.Card{
		{Address: "0000:07:10.0", Device: map[string]string{"id": "host0"}},
	}); err != nil {
		t.Fatal(err)
	}
	running := []agent.Observed{
		{Guest: "main1", Epoch: 7, Status: agent.Running},
		{Guest: "other", Epoch: 1, Status: agent.Incoming},
	}
	due, began := map[instanceID]time.Time{}, time.Now()
	for _, step := range []struct {
		after time.Duration
		want  int // times that QEMU was asked
	}{
		{0, 0},
		{cardDelay - 1, 0},
		{cardDelay, 1},
		{cardDelay + cardRetryDelay - 1, 1},
		{cardDelay + cardRetryDelay, 2},
		{time.Hour, 2},
	} {
		due = h.plugIn(t.Context(), running, due, began.Add(step.after))
		if asked != step.want {
			t.Fatalf("%v after the guest was first seen QEMU was asked %d times; want %d", step.after, asked, step.want)
		}
	}
	if len(due) != 1 {
		t.Errorf("%d instances are tracked; want the one that runs", len(due))
	}
}
