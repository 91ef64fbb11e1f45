package device

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Description of a watchdog, as far as the kernel tells it without the device being
// opened, which would arm it.
type Description struct {
	Device string
	// Numbered is the device's other name, /dev/watchdogN. It equals Device when there is none.
	Numbered string
	// Known: the kernel has attributes of it (CONFIG_WATCHDOG_SYSFS). What follows is
	// empty otherwise.
	Known    bool
	Identity string // of the driver
	// Timeout that is set now. Min and Max that the driver takes; Max 0: it names none.
	Timeout, Min, Max time.Duration
	// Disarms says why the driver would stop the countdown when the device is closed; nil
	// when it does not, or when the kernel does not tell (before Linux 6.4).
	Disarms error
}

// Describe a watchdog. It fails where there is no such device.
func Describe(device string) (Description, error) { return describe("/sys", device) }

func describe(sys, device string) (Description, error) {
	d := Description{Device: device, Numbered: device}
	info, err := os.Stat(device)
	if errors.Is(err, fs.ErrNotExist) {
		return d, fmt.Errorf("watchdog %s does not exist", device)
	}
	if err != nil {
		return d, fmt.Errorf("look at the watchdog: %w", err)
	}
	if info.Mode()&os.ModeCharDevice == 0 {
		return d, fmt.Errorf("watchdog %s: it is no character device", device)
	}
	a := attributesOf(sys, device)
	identity, err := os.ReadFile(filepath.Join(a.dir, "identity"))
	if err != nil {
		return d, nil
	}
	d.Known, d.Identity = true, strings.TrimSpace(string(identity))
	if real, err := filepath.EvalSymlinks(a.dir); err == nil {
		d.Numbered = filepath.Join("/dev", filepath.Base(real))
	}
	seconds := func(name string) time.Duration {
		n, _ := a.number(name) // none: 0
		return time.Duration(n) * time.Second
	}
	d.Timeout, d.Min, d.Max = seconds("timeout"), seconds("min_timeout"), seconds("max_timeout")
	d.Disarms = a.checkUnopened(device)
	return d, nil
}
