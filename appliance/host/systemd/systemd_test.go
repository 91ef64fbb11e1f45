package systemd

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/host/discover"
)

// newSystem returns a system in a temporary folder. It records its commands, and fails the command with the number
// *failing, counted from 1.
func newSystem(t *testing.T, commands *[]string, failing *int) System {
	s := System{root: t.TempDir()}
	s.run = func(cmd *exec.Cmd) ([]byte, error) {
		if *commands = append(*commands, strings.Join(cmd.Args, " ")); len(*commands) == *failing {
			return []byte("it broke"), errors.New("exit status 1")
		}
		return nil, nil
	}
	s.watchdogs = func() []discover.Watchdog {
		return []discover.Watchdog{{Path: "/dev/watchdog", Identity: "iTCO_wdt"}, {Path: "/dev/watchdog1", Software: true}}
	}
	if err := os.MkdirAll(filepath.Join(s.root, "run/systemd/system"), 0o755); err != nil {
		t.Fatal(err)
	}
	return s
}

func wantDropIn(t *testing.T, s System, name, want string) {
	t.Helper()
	got, err := os.ReadFile(filepath.Join(s.root, "etc/systemd/system/bumpless.service.d", name))
	if !strings.Contains(string(got), want) {
		t.Errorf("%s = %q, %v; want %q", name, got, err, want)
	}
}

func TestStartCanBeRepeatedAfterEachFailure(t *testing.T) {
	for failing := 1; failing <= 3; failing++ {
		var commands []string
		fail := failing
		s := newSystem(t, &commands, &fail)
		if err := s.Start(t.Context(), "host-a", "/etc/1%.yaml"); err == nil || !strings.Contains(err.Error(), "it broke") {
			t.Errorf("Start() = %v; want the output of command %d", err, failing)
		}
		commands, fail = nil, 0
		err := s.Start(t.Context(), "host-a", "/etc/1%.yaml")
		const want = "systemctl daemon-reload, systemctl enable bumpless.service, systemctl restart bumpless.service"
		if got := strings.Join(commands, ", "); err != nil || got != want {
			t.Errorf("Start() = %v after %s; want nil after %s", err, got, want)
		}
		wantDropIn(t, s, "50-host.conf", `Environment="HOST=host-a" "HOST_FILE=/etc/1%%.yaml"`)
	}
}

func TestStartNeedsSystemd(t *testing.T) {
	if err := (System{root: t.TempDir()}).Start(t.Context(), "host-a", "/f"); err == nil {
		t.Error("Start() = nil; want an error")
	}
}

func TestLoadSoftdogReturnsItsDevice(t *testing.T) {
	var commands []string
	s := newSystem(t, &commands, new(0))
	if got, err := s.LoadSoftdog(t.Context()); got != "/dev/watchdog1" || err != nil {
		t.Errorf("LoadSoftdog() = %q, %v; want /dev/watchdog1", got, err)
	}
	wantDropIn(t, s, "50-softdog.conf", "modprobe softdog")
}
