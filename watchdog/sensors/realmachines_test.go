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
		r = tracker.Evaluate(readings, now.Add(time.Duration(i)*10*time.Second))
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

func TestAFanThatStopsIsAFault(t *testing.T) {
	dir := t.TempDir()
	source := &hwmon{root(dir), map[string]bool{}}
	for _, c := range []struct {
		speed string
		want  float64
	}{{"900", 0}, {"0", 1}} {
		const chip = "-- sys/class/hwmon/hwmon0/"
		unpack(t, chip+"fan1_min --\n0\n"+chip+"fan1_alarm --\n1\n"+chip+"fan1_input --\n"+c.speed, dir)
		if got, err := source.Read(t.Context()); err != nil || len(got) != 1 || got[0].Value != c.want {
			t.Errorf("%s RPM: Read() = %+v, %v; want the value %g", c.speed, got, err, c.want)
		}
	}
}

func TestColdIsNotHeat(t *testing.T) {
	bmc := `[{"name":"Inlet","kind":"cold","severity":2,"state":"1 degrees C"}]`
	if got := afterTenMinutes(t, map[string]string{"dev/ipmi0": bmc}); got != health.Degraded {
		t.Errorf("below the lower critical threshold: %s; want degraded", got)
	}
}

func TestSATAVerdict(t *testing.T) {
	const preFailure, oldAge = 0x33, 0x32
	for _, c := range []struct {
		name                                string
		id, flags, value, threshold, failed byte
		want                                health.State
	}{
		{"above the threshold", 5, preFailure, 37, 36, 0, health.OK},
		{"at the threshold", 5, preFailure, 36, 36, 0, health.Failing},
		{"an attribute that cannot fail", 3, preFailure, 1, 0, 0, health.OK},
		{"old age", 9, oldAge, 1, 10, 0, health.OK},
		{"heat", 194, preFailure, 10, 20, 1, health.OK},
		{"only the verdict", 5, preFailure, 100, 36, 1, health.Failing},
	} {
		b := make([]byte, 2*pageSize+1)
		copy(b[2:], []byte{c.id, c.flags, 0, c.value})
		copy(b[pageSize+2:], []byte{c.id, c.threshold})
		b[2*pageSize] = c.failed
		if got := afterTenMinutes(t, map[string]string{"dev/sda": string(b)}); got != c.want {
			t.Errorf("%s: %s; want %s", c.name, got, c.want)
		}
	}
}

func FuzzSMART(f *testing.F) {
	failed := []byte{0x72, 1, 0, 0x1d, 0, 0, 0, 14, 9, 12, 0, 0, 0, 0, 0, 0, 0, 0xf4, 0, 0x2c, 0, 0x50}
	if !thresholdExceeded(failed) {
		f.Error("thresholdExceeded() = false for the sense data of a failing disk")
	}
	f.Add(make([]byte, pageSize), make([]byte, pageSize), failed)
	f.Fuzz(func(t *testing.T, data, thresholds, sense []byte) {
		smartReport{data, thresholds, thresholdExceeded(sense)}.observations("sda")
	})
}
