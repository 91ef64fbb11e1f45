package device

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// driver is the set of ioctl calls on an open watchdog device. Tests use a fake.
type driver interface {
	// options returns the WDIOF_ bits of WDIOC_GETSUPPORT.
	options() (uint32, error)
	timeout() (seconds int, err error)
	// setTimeout sets the timeout. As a side effect, it pets an armed watchdog.
	setTimeout(seconds int) error
	// setOptions takes WDIOS_ bits.
	setOptions(bits int) error
}

// linux implements driver with ioctls on a file descriptor.
type linux struct{ fd int }

func (l linux) options() (uint32, error) {
	info, err := unix.IoctlGetWatchdogInfo(l.fd)
	if err != nil {
		return 0, err
	}
	return info.Options, nil
}

func (l linux) timeout() (int, error) { return unix.IoctlGetInt(l.fd, unix.WDIOC_GETTIMEOUT) }

func (l linux) setTimeout(seconds int) error {
	return unix.IoctlSetPointerInt(l.fd, unix.WDIOC_SETTIMEOUT, seconds)
}

func (l linux) setOptions(bits int) error {
	return unix.IoctlSetPointerInt(l.fd, unix.WDIOC_SETOPTIONS, bits)
}

// attributes reads a watchdog's sysfs attributes (Documentation/ABI/testing/sysfs-class-watchdog) without opening
// the device.
type attributes struct{ dir string }

// attributesOf locates the device's attributes under sys, normally "/sys". The legacy name /dev/watchdog is the misc
// device 10:130 and always refers to the first watchdog.
func attributesOf(sys, device string) attributes {
	var st unix.Stat_t
	if err := unix.Stat(device, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFCHR {
		return attributes{} // opening the device will report the error
	}
	major, minor := unix.Major(st.Rdev), unix.Minor(st.Rdev)
	if major == 10 && minor == 130 {
		return attributes{filepath.Join(sys, "class/watchdog/watchdog0")}
	}
	return attributes{filepath.Join(sys, fmt.Sprintf("dev/char/%d:%d", major, minor))}
}

// number returns the value of a numeric attribute. ok is false if the kernel or driver does not provide it.
func (a attributes) number(name string) (n uint64, ok bool) {
	if a.dir == "" {
		return 0, false
	}
	b, err := os.ReadFile(filepath.Join(a.dir, name))
	if err != nil {
		return 0, false
	}
	n, err = strconv.ParseUint(strings.TrimSpace(string(b)), 0, 32) // options has the prefix 0x
	return n, err == nil
}

// staysArmed returns an error if the driver disarms the watchdog when the process that holds it exits.
func (a attributes) staysArmed(device string, options uint32) error {
	if options&unix.WDIOF_MAGICCLOSE != 0 {
		return nil
	}
	if on, ok := a.number("nowayout"); ok && on == 1 {
		return nil
	}
	return fmt.Errorf("watchdog %s: its driver stops the countdown when the device is closed, "+
		"so a host that has lost its right to run guests would not be reset; load the driver with nowayout=1, "+
		"or write 1 to /sys/class/watchdog/watchdogN/nowayout before the daemon starts", device)
}

// checkUnopened uses sysfs to reject a watchdog driver that would stop the countdown when the device is closed. It does
// not open the device, which would arm the watchdog. Kernels before 6.4 lack the sysfs attribute, and always pass the
// check.
func (a attributes) checkUnopened(device string) error {
	options, ok := a.number("options")
	if !ok {
		return nil
	}
	return a.staysArmed(device, uint32(options))
}

// ready makes sure that the open watchdog is armed and stays armed if the device is closed. It returns the timeout that
// the driver really uses, which may differ from want. It restarts the countdown only if the timeout has to be changed.
func (a attributes) ready(device string, d driver, want time.Duration) (time.Duration, error) {
	options, err := d.options()
	if err != nil {
		return 0, fmt.Errorf("watchdog %s: read the driver's capabilities: %w (is it a watchdog?)", device, err)
	}
	if err := a.staysArmed(device, options); err != nil {
		return 0, err
	}
	timeout, err := setTimeout(device, d, want)
	if err != nil {
		return 0, err
	}
	// Re-enable the watchdog in case giveUp has disarmed it earlier. This has no effect on an enabled watchdog.
	err = d.setOptions(unix.WDIOS_ENABLECARD)
	if err != nil && !isUnsupported(err) {
		return 0, fmt.Errorf("arm watchdog %s: %w", device, err)
	}
	return timeout, nil
}

// setTimeout asks the watchdog driver for the timeout want, rounded up to whole seconds because firing early would
// reset a healthy host. It returns the timeout that the driver really uses. A driver may reject want, or round it up
// further. If the rounded value exceeds the previous timeout, the previous timeout is restored, because the longer one
// might not reset the host before its guests are started elsewhere.
func setTimeout(device string, d driver, want time.Duration) (time.Duration, error) {
	seconds := int((want + time.Second - 1) / time.Second)
	previous, err := d.timeout()
	actual := previous
	if err == nil && previous != seconds && d.setTimeout(seconds) == nil {
		actual, err = d.timeout()
	}
	if err == nil && actual > max(seconds, previous) && d.setTimeout(previous) == nil {
		actual, err = d.timeout()
	}
	if err != nil {
		return 0, fmt.Errorf("watchdog %s: read its timeout: %w (the failover delay depends on it)", device, err)
	}
	return time.Duration(actual) * time.Second, nil
}

// isUnsupported reports whether err means that the driver does not support the ioctl.
func isUnsupported(err error) bool {
	return errors.Is(err, unix.ENOTTY) || errors.Is(err, unix.EOPNOTSUPP)
}
