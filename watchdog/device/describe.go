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

// Description holds what sysfs reports about a watchdog. Reading it does not open the device, which would arm it.
type Description struct {
	Device string
	// Numbered is the device's other name, /dev/watchdogN. It equals Device when there is none.
	Numbered string
	// Known is true if sysfs has attributes for the device (CONFIG_WATCHDOG_SYSFS). Otherwise the fields below
	// are empty.
	Known    bool
	Identity string // the driver's name
	// Timeout is the current timeout. Min and Max are the driver's limits. Max is 0 if the driver reports none.
	Timeout, Min, Max time.Duration
	// Disarms is not nil if the driver would stop the countdown when the device is closed. It is always nil before
	// Linux 6.4, which does not report this.
	Disarms error
}

// Software reports whether the device is softdog, a timer of the kernel, which cannot reset a host whose kernel hangs.
func (d Description) Software() bool { return strings.Contains(d.Identity, "Software Watchdog") }

// Describe returns the description of a watchdog device. It returns an error if the device does not exist.
func Describe(device string) (Description, error) { return describe("/sys", device) }

func describe(sys, device string) (Description, error) {
	d := Description{Device: device, Numbered: device}
	info, err := os.Stat(device)
	if errors.Is(err, fs.ErrNotExist) {
		return d, fmt.Errorf("watchdog %s does not exist", device)
	}
	if err != nil {
		return d, fmt.Errorf("check the watchdog device: %w", err)
	}
	if info.Mode()&os.ModeCharDevice == 0 {
		return d, fmt.Errorf("watchdog %s is not a character device", device)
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
		n, _ := a.number(name) // 0 if the attribute is missing
		return time.Duration(n) * time.Second
	}
	d.Timeout, d.Min, d.Max = seconds("timeout"), seconds("min_timeout"), seconds("max_timeout")
	d.Disarms = a.checkUnopened(device)
	return d, nil
}
