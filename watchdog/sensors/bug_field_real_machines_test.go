//go:build knownbugs

package sensors

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"bumpless/watchdog/health"
)

// afterTenMinutes returns the health of a fixture with the given files after ten minutes of polling.
func afterTenMinutes(t *testing.T, files map[string]string) health.State {
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	readings := NewPoller(All(Options{Root: dir}), 0).Poll(t.Context())
	tracker, now := health.NewTracker(health.Rules, 0), time.Now()
	var r health.Report
	for i := range 60 {
		r = tracker.Judge(readings, now.Add(time.Duration(i)*10*time.Second))
	}
	return r.State
}

// The kernel, mcelog and rasdaemon retire a page after some corrected errors, and count it in HardwareCorrupted.
func TestAPageRetiredForCorrectedErrorsEmptiesNoHost(t *testing.T) {
	if got := afterTenMinutes(t,
		map[string]string{
			"proc/meminfo": "MemTotal: 16000000 kB\nHardwareCorrupted:     4 kB\n",
			"sys/devices/system/edac/mc/mc0/ce_count": "11",
			"sys/devices/system/edac/mc/mc0/ue_count": "0",
		}); got == health.Failing {
		t.Errorf("11 corrected errors and no uncorrected one: %s", got)
	}
}

// The disk's own verdict is FAILED: the value of attribute 5 is down to 1. The count does not grow any more.
func TestASATADiskWithoutSpareSectorsIsNotWell(t *testing.T) {
	page := make([]byte, 512)
	copy(page[2:], []byte{5, 0x33, 0, 1, 1, 0xff, 0x0f})
	if got := afterTenMinutes(t, map[string]string{"dev/sda": string(page)}); got == health.OK {
		t.Errorf("4095 sectors replaced, value 1 of 100: %s", got)
	}
}

// Dell calls the sensors of both CPUs "Temp".
func TestSameNameSensorsAreSeparate(t *testing.T) {
	for _, severities := range [][2]string{{"2", "0"}, {"0", "2"}} {
		bmc := `[{"name":"Temp","kind":"temperature","severity":` + severities[0] +
			`},{"name":"Temp","kind":"temperature","severity":` + severities[1] + `}]`
		if got := afterTenMinutes(t, map[string]string{"dev/ipmi0": bmc}); got != health.Failing {
			t.Errorf("severities %v for 10 minutes: %s; want failing", severities, got)
		}
	}
}

// Mainboard sensor chips set the alarm for unused fan sockets, and for fans without a minimum speed.
func TestAFanSocketThatWasNeverUsedIsNoFault(t *testing.T) {
	const chip = "sys/class/hwmon/hwmon0/"
	if got := afterTenMinutes(t, map[string]string{
		chip + "name":        "nct6776",
		chip + "temp1_input": "35000",
		chip + "fan1_input":  "0",
		chip + "fan1_min":    "0",
		chip + "fan1_alarm":  "1",
	}); got != health.OK {
		t.Errorf("0 RPM, least 0, alarm: %s", got)
	}
}
