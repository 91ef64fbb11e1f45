package console

import (
	"io"
	"log/slog"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/api/apitest"
)

// systemd starts a getty on the console's port if the kernel has console=ttyS0.
func TestAGettyAtThePortIsNamed(t *testing.T) {
	p := newPTY(t)
	getty := exec.Command("agetty", "--noclear", strings.TrimPrefix(p.device, "/dev/"), "vt220")
	getty.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := getty.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = getty.Process.Kill(); _ = getty.Wait() })
	p.expect("login:")
	console(t, p.device, "OPERATOR", &apitest.Daemon{})
	for _, want := range []string{"You act as OPERATOR", "agetty (process ", "systemctl mask --now serial-getty@",
		prompt} {
		p.expect(want)
	}
}

func TestAnotherProgramAtThePortIsLoggedOnce(t *testing.T) {
	p := newPTY(t)
	users, got := &portUsers{device: p.device}, &strings.Builder{}
	log := slog.New(slog.NewTextHandler(got, nil))
	if users.check(log); users.text() != "" || got.Len() != 0 {
		t.Errorf("with no other process on the port: warning %q, log %q; want neither", users.text(), got)
	}
	other := exec.Command("sh", "-c", "exec sleep 60 <"+p.device)
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = other.Process.Kill(); _ = other.Wait() })
	for range 500 { // until the shell has opened it
		if users.check(log); strings.Contains(users.text(), "sleep (process") {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	users.check(log)
	if n := strings.Count(got.String(), "sleep (process"); n != 1 {
		t.Errorf("logged %d times: %q; want once", n, got)
	}
	_ = other.Process.Kill()
	_ = other.Wait()
	if users.check(slog.New(slog.NewTextHandler(io.Discard, nil))); users.text() != "" {
		t.Errorf("the warning is still %q after the process has exited", users.text())
	}
}
