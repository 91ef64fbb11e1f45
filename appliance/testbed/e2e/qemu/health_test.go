package qemu

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
	"bumpless/image/build"
	"bumpless/migrate/qmp"
	"bumpless/watchdog/health"
)

// sensorServer is an emulated server that prints reports of its hardware's health.
type sensorServer struct {
	t       *testing.T
	console string // path of the serial log
	monitor *qmp.Client
}

// bootSensorServer boots a sensorServer that has an NVMe disk named nvme0.
func bootSensorServer(t *testing.T) *sensorServer {
	t.Helper()
	dir, err := os.MkdirTemp("", "bl-") // keep it short: a socket path is limited to 108 bytes
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	in := func(name string) string { return filepath.Join(dir, name) }
	compile := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", in("init"),
		"bumpless/appliance/testbed/guests/sensorguest")
	compile.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("compile sensorguest: %v: %s", err, out)
	}
	must(t, os.Symlink(guestFile(t, "kernel"), in("kernel")))
	image, err := build.Guest(t.Context(), build.Options{CacheDir: dir, Init: in("init")})
	must(t, err)
	must(t, os.WriteFile(in("nvme.img"), nil, 0o600))
	must(t, os.Truncate(in("nvme.img"), 16<<20))
	machine := exec.Command("qemu-system-x86_64", "-M", "q35", "-accel", "tcg", "-cpu", "max", "-m", "256",
		"-nodefaults", "-display", "none", "-no-reboot",
		"-kernel", image.Kernel, "-initrd", image.Initrd, "-append", BootLine, "-serial", "file:"+in("console"),
		"-qmp", "unix:"+in("qmp")+",server=on,wait=off",
		"-drive", "if=none,id=disk,format=raw,file="+in("nvme.img"), "-device", "nvme,id=nvme0,serial=1,drive=disk")
	var errs strings.Builder
	machine.Stderr = &errs
	must(t, machine.Start())
	t.Cleanup(func() {
		_ = machine.Process.Kill()
		_ = machine.Wait()
		if t.Failed() {
			b, _ := os.ReadFile(in("console"))
			t.Logf("QEMU: %s\nconsole: %s", &errs, b[max(0, len(b)-4000):])
		}
	})
	s := &sensorServer{t: t, console: in("console")}
	for range 100 {
		if s.monitor, err = qmp.Dial(t.Context(), in("qmp")); err == nil {
			return s
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Fatal(err)
	return nil
}

// await waits for a health report with the given state. It returns the report and the time it took.
func (s *sensorServer) await(want health.State, limit time.Duration) (r health.Report, took time.Duration) {
	s.t.Helper()
	began := time.Now()
	for time.Since(began) < limit {
		b, _ := os.ReadFile(s.console)
		lines := strings.Split(strings.ReplaceAll(string(b), "\r", ""), "\n")
		for i := len(lines) - 2; i >= 0; i-- { // skip the last line, which may be incomplete
			if r = (health.Report{}); strings.HasPrefix(lines[i], "{") && json.Unmarshal([]byte(lines[i]), &r) == nil {
				break
			}
		}
		if r.State == want {
			return r, time.Since(began)
		}
		time.Sleep(20 * time.Millisecond)
	}
	s.t.Fatalf("after %v the server reports %+v; want %s", limit, r, want)
	return r, 0
}

// warn sets the critical warning that the disk reports.
func (s *sensorServer) warn(bits int) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
	defer cancel()
	must(s.t, s.monitor.Execute(ctx, "qom-set", map[string]any{
		"path":     "/machine/peripheral/nvme0",
		"property": "smart_critical_warning",
		"value":    bits,
	}, nil))
}

// The daemon's sensor code reads QEMU's NVMe controller through a real kernel.
func TestE2ENVMeDamageMakesHostFailing(t *testing.T) {
	s := bootSensorServer(t)
	_, took := s.await(health.OK, time.Minute)
	t.Logf("the server is healthy %v after its start", took.Round(time.Millisecond))
	const spareLow, unreliable = 1, 4
	s.warn(spareLow | unreliable)
	r, took := s.await(health.Failing, 20*time.Second)
	f := r.Findings[0]
	t.Logf("%s %s: %s; seen after %v", f.State, f.Component, f.Summary, took.Round(time.Millisecond))
	if f.Component != "nvme0" || f.Rule != "nvme_damage" {
		t.Errorf("the worst finding is %+v; want the disk's damage", f)
	}
	s.warn(0)
	_, took = s.await(health.OK, 20*time.Second)
	t.Logf("healthy again after %v", took.Round(time.Millisecond))
}
