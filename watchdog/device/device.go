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
	// Close lets go of the device, and leaves it armed.
	Close() error
}

// Watchdog is a descriptor of the armed Linux watchdog that the holder keeps.
type Watchdog struct {
	file    *os.File
	timeout time.Duration
}

// Timeout implements Device.
func (w *Watchdog) Timeout() time.Duration { return w.timeout }

// Pet restarts the countdown. It writes, since every driver takes that;
// WDIOC_KEEPALIVE is an option. Any byte but 'V' will do.
func (w *Watchdog) Pet() error {
	if _, err := w.file.Write([]byte{0}); err != nil {
		return fmt.Errorf("pet the watchdog: %w", err)
	}
	return nil
}

// Close leaves the watchdog armed and does not pet: the holder's descriptor is
// still open.
func (w *Watchdog) Close() error { return w.file.Close() }
