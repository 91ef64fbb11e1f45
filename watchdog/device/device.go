package device

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Device is a watchdog. Its methods must not be called concurrently.
type Device interface {
	// Arm opens the watchdog device if necessary, and requests a timeout. Either step may restart the countdown. Arm
	// returns the timeout that the device really uses. If idle is true, no guest relies on the watchdog, so Arm disarms
	// a device that turns out to be unusable.
	Arm(timeout time.Duration, idle bool) (time.Duration, error)
	// Pet restarts the countdown. Arm must have succeeded.
	Pet() error
	// Release prepares the device for a shutdown of the host. It disarms the device or, with nowayout, sets a timeout
	// of up to ShutdownTimeout. After an error the device must still be petted.
	Release() error
	// File returns the open device, or nil.
	File() *os.File
	// Adopt takes over a device that another process has opened. File must be nil.
	Adopt(*os.File)
}

// ShutdownTimeout is the time that Release leaves for a shutdown if the device cannot be disarmed. It equals the
// default of systemd's RebootWatchdogSec.
const ShutdownTimeout = 10 * time.Minute

// opened holds the file of a Device.
type opened struct{ file *os.File }

// File implements Device.
func (o *opened) File() *os.File { return o.file }

// Adopt implements Device.
func (o *opened) Adopt(f *os.File) { o.file = f }

// Linux is a watchdog device of the Linux kernel.
type Linux struct {
	opened
	path   string
	sys    string // mount point of sysfs
	driver func(*os.File) driver
}

// NewLinux returns the watchdog at path without opening it.
func NewLinux(path string) *Linux {
	return &Linux{path: path, sys: "/sys", driver: func(f *os.File) driver { return linux{int(f.Fd())} }}
}

// Arm implements Device.
func (w *Linux) Arm(timeout time.Duration, idle bool) (time.Duration, error) {
	attributes := attributesOf(w.sys, w.path)
	if w.file == nil {
		if err := attributes.checkUnopened(w.path); err != nil {
			return 0, err
		}
		if err := w.open(); err != nil {
			return 0, err
		}
	}
	actual, err := attributes.ready(w.path, w.driver(w.file), timeout)
	if err != nil && idle {
		err = errors.Join(err, w.giveUp())
	}
	return actual, err
}

func (w *Linux) open() (err error) {
	w.file, err = os.OpenFile(w.path, os.O_WRONLY, 0)
	if errors.Is(err, unix.EBUSY) {
		return fmt.Errorf("watchdog %s: %w: another program uses it; "+
			"disable the watchdog in that program (systemd: RuntimeWatchdogSec=off)", w.path, err)
	}
	if err != nil {
		return fmt.Errorf("watchdog %s: %w: is its driver loaded?", w.path, err)
	}
	return nil
}

// giveUp disarms a watchdog device that cannot be used. Otherwise the watchdog would reset the host after every boot.
func (w *Linux) giveUp() error {
	err := w.driver(w.file).setOptions(unix.WDIOS_DISABLECARD)
	if isUnsupported(err) {
		err = nil // a driver without the "magic close" feature is disarmed by simply closing the device
	}
	if err != nil {
		err = fmt.Errorf("watchdog %s stays armed, this host will be reset: %w", w.path, err)
	}
	err = errors.Join(err, w.file.Close())
	w.file = nil
	return err
}

// Pet implements Device. It writes a byte, because every driver supports that, while WDIOC_KEEPALIVE is optional. Any
// byte except the magic close character 'V' works.
func (w *Linux) Pet() error {
	if _, err := w.file.Write([]byte{0}); err != nil {
		return fmt.Errorf("pet the watchdog: %w", err)
	}
	return nil
}

// Release implements Device.
func (w *Linux) Release() (err error) {
	if w.file == nil {
		return nil
	}
	d := w.driver(w.file)
	if d.setOptions(unix.WDIOS_DISABLECARD) == nil {
		return nil
	}
	for seconds := int(ShutdownTimeout.Seconds()); seconds >= 15; seconds /= 2 { // a driver rejects too long a timeout
		if err = d.setTimeout(seconds); err == nil {
			return nil
		}
	}
	return fmt.Errorf("watchdog %s can be neither disarmed nor given a longer timeout: %w", w.path, err)
}
