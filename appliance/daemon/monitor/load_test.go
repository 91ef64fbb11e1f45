package monitor

import (
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
)

const procStat = `cpu  1000 10 200 9000 50 3 7 0 400 0
cpu0 500 5 100 4500 25 2 3 0 200 0
cpu1 500 5 100 4500 25 1 4 0 200 0
intr 12345
`

func TestBusyTicksExcludeIdleAndCountGuestsOnce(t *testing.T) {
	ticks, cpus, err := busyTicks([]byte(procStat))
	if ticks != 1220 || cpus != 2 || err != nil {
		t.Errorf("busyTicks() = %d, %d, %v; want 1220 of 2 CPUs", ticks, cpus, err)
	}
	for _, bad := range []string{"", "cpu 1 2 x 4 5 6 7 8\ncpu0 1\n", "intr 1\n"} {
		if _, _, err := busyTicks([]byte(bad)); err == nil {
			t.Errorf("busyTicks(%q) returned no error", bad)
		}
	}
}

func TestProcessTicksHandleOddNames(t *testing.T) {
	stat := "42 (qemu) x 1 (y) S 1 42 42 0 -1 4194560 100 0 0 0 1234 66 0 0 20 0 5 0 100 1 1"
	if ticks, err := processTicks([]byte(stat)); ticks != 1300 || err != nil {
		t.Errorf("processTicks() = %d, %v; want 1300", ticks, err)
	}
	for _, bad := range []string{"", "42 (qemu", "42 (qemu) S 1", "42 (qemu) S 1 42 42 0 -1 4194560 100 0 0 0 x 66 0"} {
		if _, err := processTicks([]byte(bad)); err == nil {
			t.Errorf("processTicks(%q) returned no error", bad)
		}
	}
}

func TestLoadIsUsageSinceLastSample(t *testing.T) {
	at := time.Unix(1000, 0)
	before := usage{
		at:     at,
		ticks:  1000,
		bytes:  1e6,
		guests: map[string]guestUsage{"main1": {7, 100, 1000}, "scada": {8, 900, 0}},
	}
	now := usage{
		at:     at.Add(10 * time.Second),
		cpus:   4,
		mbit:   1000,
		ticks:  3000,
		bytes:  2e6,
		guests: map[string]guestUsage{"main1": {7, 600, 1000}, "scada": {9, 5, 0}},
	}
	h := now.since(before)
	if h.All.CPUs != 2 || h.All.MbitPerSec != 0.8 || h.Capacity.CPUs != 4 || h.Capacity.MbitPerSec != 1000 {
		t.Errorf("the host's load is %+v of %+v; want 2 CPUs and 0.8 Mbit/s", h.All, h.Capacity)
	}
	if _, known := h.Guests["scada"]; known || h.Guests["main1"].CPUs != 0.5 {
		t.Errorf("the guests' loads are %+v; want half a CPU of main1, and none for the restarted guest", h.Guests)
	}
	if back := before.since(now); back.All.CPUs != 0 {
		t.Errorf("a counter that was reset gives %v CPUs", back.All.CPUs)
	}
}

// FuzzProc checks that the /proc parsers never panic on arbitrary input.
func FuzzProc(f *testing.F) {
	f.Add([]byte(procStat))
	f.Add([]byte("42 (qemu) S 1 42 42 0 -1 4194560 100 0 0 0 1234 66 0"))
	f.Fuzz(func(t *testing.T, b []byte) {
		busyTicks(b)
		processTicks(b)
	})
}

func TestReadMeasuresThisMachine(t *testing.T) {
	cfg := config.NewLive(config.Site{Hosts: []config.Host{{Name: "host-a", LanA: "127.0.0.1"}}})
	l := NewLoad(cfg, "host-a", func() map[string]vm.GuestProcess { return map[string]vm.GuestProcess{"me": {PID: 1}} },
		nil)
	u, err := l.read(time.Now())
	if err != nil || u.ticks == 0 || u.cpus == 0 {
		t.Errorf("read() = %+v, %v", u, err)
	}
}
