package monitor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/watchdog/health"
)

// A host of the test bed whose damage is played.
func TestHardwareOfAFixtureIsReadAndJudged(t *testing.T) {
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
	h := NewHardware(config.Site{StateDir: t.TempDir(), Health: config.Health{HealthyAfterS: 1}}, config.Host{Name: "host-a", LanA: "127.0.0.1", HealthFixture: root}, "boot-1")
	if _, _, known := h.Last(); known {
		t.Error("a report is known before the first look")
	}
	write(0)
	if list, err := h.Read(t.Context()); err != nil || len(list) != 0 {
		t.Errorf("Read() of a good disk = %+v, %v; want nothing", list, err)
	}
	const readOnly = 8
	write(readOnly)
	list, _ := h.Read(t.Context())
	if len(list) != 1 || list[0].ID != "hardware.nvme_damage" || list[0].Priority != api.PriorityHigh || !strings.Contains(list[0].Text, "nvme0: it can only be read") {
		t.Errorf("Read() of a disk that can only be read = %+v; want it failing", list)
	}
	if r, _, known := h.Last(); !known || r.State != health.Failing {
		t.Errorf("Last() = %s; want failing", r.State)
	}
}
