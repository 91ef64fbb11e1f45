package device

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// newTestDevice returns a watchdog whose device is a regular file.
func newTestDevice(t *testing.T, d *fakeDriver) *Linux {
	path := filepath.Join(t.TempDir(), "device")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return &Linux{path: path, sys: "/nonexistent", driver: func(*os.File) driver { return d }}
}

// fakeDriver is the ioctl side of a watchdog.
type fakeDriver struct {
	flags   uint32
	seconds int
	step    int   // if not 0, timeouts are rounded up to a multiple of step
	longest int   // if not 0, a longer timeout is rejected
	fixed   bool  // the timeout cannot be changed
	stop    error // the result of disarming
	calls   []string
}

func (d *fakeDriver) call(format string, args ...any) {
	d.calls = append(d.calls, fmt.Sprintf(format, args...))
}

func (d *fakeDriver) options() (uint32, error) { return d.flags, nil }
func (d *fakeDriver) timeout() (int, error)    { return d.seconds, nil }

func (d *fakeDriver) setTimeout(seconds int) error {
	d.call("timeout %d", seconds)
	if d.fixed || d.longest > 0 && seconds > d.longest {
		return unix.EOPNOTSUPP
	}
	step := max(d.step, 1)
	d.seconds = (seconds + step - 1) / step * step
	return nil
}

func (d *fakeDriver) setOptions(bits int) error {
	if bits == unix.WDIOS_DISABLECARD {
		d.call("disarm")
		return d.stop
	}
	return nil
}

func TestArmOpensOnceAndSetsTheTimeoutOnce(t *testing.T) {
	d := &fakeDriver{flags: unix.WDIOF_MAGICCLOSE, seconds: 60}
	w := newTestDevice(t, d)
	var files []*os.File
	for range 2 {
		if got, err := w.Arm(4*time.Second, false); err != nil || got != 4*time.Second {
			t.Fatalf("Arm(4s) = %v, %v; want 4s", got, err)
		}
		files = append(files, w.File())
	}
	if files[0] != files[1] || !slices.Equal(d.calls, []string{"timeout 4"}) {
		t.Errorf("files = %v, calls = %v; want one file and [timeout 4]", files, d.calls)
	}
}

func TestRejectsUnsafeDrivers(t *testing.T) {
	for _, c := range []struct {
		name   string
		driver *fakeDriver
		sysfs  map[string]string
		want   string // empty if the driver is accepted
	}{
		{"magic close", &fakeDriver{flags: unix.WDIOF_MAGICCLOSE, seconds: 4}, nil, ""},
		{"no magic close", &fakeDriver{seconds: 4}, nil, "nowayout=1"},
		{"no magic close, nowayout off", &fakeDriver{seconds: 4}, map[string]string{"nowayout": "0\n"}, "nowayout=1"},
		{"no magic close, nowayout", &fakeDriver{seconds: 4}, map[string]string{"nowayout": "1\n"}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := sysfs(t, c.sysfs).ready("/dev/watchdog", c.driver, 4*time.Second)
			if c.want == "" && err != nil {
				t.Errorf("ready() = %v; want nil", err)
			}
			if c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("ready() = %v; want an error with %q", err, c.want)
			}
		})
	}
}

func TestReadyReturnsActualTimeout(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		name        string
		driver      *fakeDriver
		asked, want time.Duration
	}{
		{"shorter", &fakeDriver{seconds: 60}, 4 * s, 4 * s},
		{"longer", &fakeDriver{seconds: 4}, 10 * s, 10 * s},
		{"parts of a second", &fakeDriver{seconds: 60}, 4500 * time.Millisecond, 5 * s},
		{"rejected", &fakeDriver{seconds: 60, fixed: true}, 4 * s, 60 * s},
		{"shorter and rounded up", &fakeDriver{seconds: 64, step: 8}, 4 * s, 8 * s},
		{"longer and rounded up", &fakeDriver{seconds: 8, step: 8}, 10 * s, 8 * s},
	} {
		c.driver.flags = unix.WDIOF_MAGICCLOSE
		got, err := attributes{}.ready("/dev/watchdog", c.driver, c.asked)
		if err != nil || got != c.want || time.Duration(c.driver.seconds)*s != c.want {
			t.Errorf("%s: ready(%v) = %v, %v with %d s in the driver; want %v",
				c.name, c.asked, got, err, c.driver.seconds, c.want)
		}
	}
}

func sysfs(t *testing.T, files map[string]string) attributes {
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return attributes{dir}
}

func TestCheckUnopened(t *testing.T) {
	for _, c := range []struct {
		files   map[string]string
		refused bool
	}{
		{map[string]string{"options": "0x8180\n", "nowayout": "0\n"}, false}, // magic close
		{map[string]string{"options": "0x8080\n", "nowayout": "0\n"}, true},
		{map[string]string{"options": "0x8080\n", "nowayout": "1\n"}, false},
		{map[string]string{"nowayout": "0\n"}, false}, // before Linux 6.4 the options are known only after opening
	} {
		if err := sysfs(t, c.files).checkUnopened("/dev/watchdog"); (err != nil) != c.refused {
			t.Errorf("checkUnopened(%v) = %v; want refused: %v", c.files, err, c.refused)
		}
	}
}

func TestDisarmsOnlyWhenIdle(t *testing.T) {
	for _, idle := range []bool{true, false} {
		d := &fakeDriver{seconds: 4}
		w := newTestDevice(t, d)
		if _, err := w.Arm(4*time.Second, idle); err == nil {
			t.Fatal("a driver without magic close was accepted")
		}
		if disarmed := w.File() == nil && slices.Equal(d.calls, []string{"disarm"}); disarmed != idle {
			t.Errorf("idle %v: file %v, calls %v; want disarmed and closed: %v", idle, w.File(), d.calls, idle)
		}
	}
}

func TestReportsFailedDisarm(t *testing.T) {
	w := newTestDevice(t, &fakeDriver{seconds: 4, stop: unix.EBUSY})
	if _, err := w.Arm(4*time.Second, true); err == nil || !strings.Contains(err.Error(), "stays armed") {
		t.Errorf("Arm() = %v; want an error that the device stays armed", err)
	}
}

func TestRelease(t *testing.T) {
	for _, c := range []struct {
		name    string
		driver  fakeDriver
		seconds int
		fails   bool
	}{
		{"can be disarmed", fakeDriver{}, 4, false},
		{"nowayout", fakeDriver{stop: unix.EBUSY}, 600, false},
		{"nowayout, short timeouts", fakeDriver{stop: unix.EBUSY, longest: 255}, 150, false},
		{"nowayout, fixed timeout", fakeDriver{stop: unix.EBUSY, fixed: true}, 4, true},
	} {
		c.driver.flags, c.driver.seconds = unix.WDIOF_MAGICCLOSE, 4
		w := newTestDevice(t, &c.driver)
		if _, err := w.Arm(4*time.Second, false); err != nil {
			t.Fatal(err)
		}
		if err := w.Release(); (err != nil) != c.fails || c.driver.seconds != c.seconds {
			t.Errorf("%s: Release() = %v with a timeout of %d s; want failure %v and %d s",
				c.name, err, c.driver.seconds, c.fails, c.seconds)
		}
	}
}
