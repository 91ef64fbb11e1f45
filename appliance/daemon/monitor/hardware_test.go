package monitor

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/plan"
	"bumpless/watchdog/health"
	"bumpless/watchdog/sensors"
)

// The test simulates a disk fault with a health fixture, as the test bed does.
func TestFailingDiskRaisesAlarm(t *testing.T) {
	root := t.TempDir()
	disk := filepath.Join(root, "dev/nvme0")
	if err := os.MkdirAll(filepath.Dir(disk), 0o755); err != nil {
		t.Fatal(err)
	}
	page := make([]byte, 512)
	write := func(warning byte) {
		page[0] = warning
		if err := os.WriteFile(disk, page, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	site := config.Site{
		StateDir: t.TempDir(),
		Hosts:    []config.Host{{Name: "host-a", LanA: "127.0.0.1", HealthFixture: root}},
	}
	h := NewHardware(config.NewLive(site), "host-a", "boot-1", func(context.Context, plan.Health) {})
	if _, _, known := h.Last(); known {
		t.Error("Last() returns a report before the first poll")
	}
	write(0)
	if list, err := h.Read(t.Context()); err != nil || len(list) != 0 {
		t.Errorf("Read() of a good disk = %+v, %v; want nothing", list, err)
	}
	const readOnly = 8
	write(readOnly)
	list, _ := h.Read(t.Context())
	if len(list) != 1 || list[0].ID != "hardware.nvme_damage" || list[0].Priority != api.PriorityHigh ||
		!strings.Contains(list[0].Text, "nvme0: the disk is read-only") {
		t.Errorf("Read() of a disk that can only be read = %+v; want it failing", list)
	}
	if r, _, known := h.Last(); !known || r.State != health.Failing {
		t.Errorf("Last() = %s; want failing", r.State)
	}
}

func TestThresholdsAndTheBMCFollowTheConfiguration(t *testing.T) {
	root := t.TempDir()
	page := make([]byte, 512)
	page[5] = 20 // percent of the disk's life that is used
	if err := errors.Join(os.Mkdir(filepath.Join(root, "dev"), 0o755),
		os.WriteFile(filepath.Join(root, "dev/nvme0"), page, 0o600)); err != nil {
		t.Fatal(err)
	}
	cfg := config.NewLive(config.Site{
		StateDir: t.TempDir(),
		Hosts:    []config.Host{{Name: "host-a", HealthFixture: root}},
	})
	h := NewHardware(cfg, "host-a", "boot-1", func(context.Context, plan.Health) {})
	look := func(degradedFrom int, fenceKind string) (worn, asksBMC bool) {
		next := *cfg.Current()
		next.Health.Thresholds = []config.Threshold{{Rule: "nvme_used", Degraded: degradedFrom}}
		next.Hosts = []config.Host{{Name: "host-a", Fence: config.Fence{Kind: fenceKind}}}
		cfg.Set(&next)
		r := h.poll(t.Context())
		return slices.ContainsFunc(r.Findings, func(f health.Finding) bool { return f.Rule == "nvme_used" }),
			slices.ContainsFunc(r.Sources, func(s health.SourceStatus) bool { return s.Name == "redfish" })
	}
	for _, tt := range []struct {
		degradedFrom int
		fenceKind    string
		worn         bool
	}{{90, "", false}, {10, "redfish", true}, {10, "", true}} {
		if worn, asksBMC := look(tt.degradedFrom, tt.fenceKind); worn != tt.worn || asksBMC != (tt.fenceKind != "") {
			t.Errorf("%+v: worn = %v, BMC asked = %v", tt, worn, asksBMC)
		}
	}
}

// sensor is a source that reports one observation after a delay.
type sensor struct {
	takes time.Duration
	health.Observation
}

func (s sensor) Name() string { return s.Component }

func (s sensor) Read(context.Context) ([]health.Observation, error) {
	time.Sleep(s.takes)
	return []health.Observation{s.Observation}, nil
}

func TestASlowSensorDoesNotDelayAFailure(t *testing.T) {
	cfg := config.NewLive(config.Site{
		StateDir: t.TempDir(),
		Hosts:    []config.Host{{Name: "host-a", HealthFixture: t.TempDir()}},
	})
	var failingAt []time.Time
	h := NewHardware(cfg, "host-a", "boot-1", func(_ context.Context, h plan.Health) {
		if h.State == plan.Failing {
			failingAt = append(failingAt, time.Now())
		}
	})
	synctest.Test(t, func(t *testing.T) {
		h.poller = sensors.NewPoller([]sensors.Source{
			sensor{4 * time.Second, health.Observation{Rule: "nvme_damage", Component: "nvme0"}},
			sensor{0, health.Observation{Rule: "nvme_damage", Component: "nvme1", Value: 1}},
		}, 0)
		began := time.Now()
		if r := h.poll(t.Context()); len(r.Sources) != 2 || r.Sources[0].Readings != 1 || r.State != health.Failing {
			t.Errorf("poll() = %+v; want both readings, and a failure", r)
		}
		if len(failingAt) != 1 || failingAt[0].Sub(began) > 100*time.Millisecond {
			t.Errorf("a poll at %v has reported the failure at %v; want once, within 100 ms", began, failingAt)
		}
	})
}
