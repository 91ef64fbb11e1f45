package sensors

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// startPTP4L runs ptp4l on the loopback interface, with its socket below dir.
func startPTP4L(t *testing.T, dir string, clock, slaveOnly int) *exec.Cmd {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dir, "run"), 0o755); err != nil {
		t.Fatal(err)
	}
	settings := fmt.Sprintf(`[global]
clockIdentity 000001.fffe.00000%d
slaveOnly %d
uds_address %s/run/ptp4l
network_transport L2
time_stamping software
free_running 1
logAnnounceInterval -3
logSyncInterval -3
logMinDelayReqInterval -3
`, clock, slaveOnly, dir)
	file := filepath.Join(dir, "ptp4l.conf")
	if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	c := exec.Command("ptp4l", "-f", file, "-i", "lo", "-m")
	if err := c.Start(); err != nil {
		t.Fatalf("%v: run `make deps`", err)
	}
	t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	return c
}

// After losing its grandmaster, ptp4l keeps reporting the last clock offset, which still looks healthy.
func TestPTPNoticesThatTheGrandmasterHasGone(t *testing.T) {
	dir := t.TempDir()
	master := startPTP4L(t, filepath.Join(dir, "master"), 1, 0)
	startPTP4L(t, filepath.Join(dir, "slave"), 2, 1)
	path := filepath.Join(dir, "slave/run/ptp4l")
	await := func(grandmaster bool) {
		t.Helper()
		var s ptpStatus
		var err error
		for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			if s, err = askPTP(t.Context(), path); err == nil && s.grandmaster == grandmaster {
				t.Logf("grandmaster %v, offset %d ns", s.grandmaster, s.offset)
				return
			}
		}
		t.Fatalf("askPTP() = %+v, %v; want a grandmaster: %v", s, err, grandmaster)
	}
	await(true)
	// The offset can have any size, because the clocks run freely.
	if state := PTPState(t.Context(), filepath.Join(dir, "slave")); !strings.Contains(state, "locked ") {
		t.Errorf("PTPState() = %q; want an offset", state)
	}
	if err := master.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	await(false)
	if state := PTPState(t.Context(), filepath.Join(dir, "slave")); state != "unlocked" {
		t.Errorf("without a grandmaster PTPState() = %q", state)
	}
	if state := PTPState(t.Context(), t.TempDir()); state != "unknown" {
		t.Errorf("without a ptp4l PTPState() = %q", state)
	}
}

func FuzzPTPAnswer(f *testing.F) {
	f.Add(ptpRequest(0))
	f.Add(append(ptpRequest(0), make([]byte, 50)...))
	f.Fuzz(func(_ *testing.T, b []byte) {
		if s, err := parsePTP(b); err == nil {
			s.observations()
		}
	})
}

func FuzzNVMeLog(f *testing.F) {
	f.Add(make([]byte, pageSize))
	f.Fuzz(func(t *testing.T, b []byte) {
		b = append(b, make([]byte, pageSize)...)[:pageSize] // page reads no other size
		if n := len(parseNVMe("nvme0", b).observations()); n != 4 {
			t.Errorf("%d observations; want 4", n)
		}
		if n := len(smartReport{data: b}.observations("sda")); n != 3 {
			t.Errorf("%d observations; want 3", n)
		}
	})
}

func FuzzMachineCheckTrace(f *testing.F) {
	f.Add([]byte("x mce_record: CPU: 0, MCGc/s: 100010a/0, MC8: 9c0000400001009f, IPID\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var m machineChecks
		m.count(b)
		m.count(b)
		if len(m.rest) > maxLine {
			t.Errorf("%d bytes are kept", len(m.rest))
		}
	})
}
