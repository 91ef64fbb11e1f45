package device

import (
	"fmt"
	"os"
	"time"
)

// Device is a watchdog that can be petted.
type Device interface {
	Pet() error
	// Timeout returns the time from a pet to the reset.
	Timeout() time.Duration
	// Close releases the device and leaves it armed.
	Close() error
}

// Watchdog is a file descriptor of the armed Linux watchdog. The holder process keeps another one open.
type Watchdog struct {
	file    *os.File
	timeout time.Duration
}

// Timeout implements Device.
func (w *Watchdog) Timeout() time.Duration { return w.timeout }

// Pet restarts the countdown. It writes a byte, because every driver supports that, while WDIOC_KEEPALIVE is
// optional. Any byte except the magic close character 'V' works.
func (w *Watchdog) Pet() error {
	if _, err := w.file.Write([]byte{0}); err != nil {
		return fmt.Errorf("pet the watchdog: %w", err)
	}
	return nil
}

// Close leaves the watchdog armed and does not pet: the holder's descriptor is
// still open.
func (w *Watchdog) Close() error { return w.file.Close() }
