package system

import (
	"os"
	"sync"
	"time"

	"bumpless/appliance/config"
)

// watchdogPath is the first watchdog device. image/initrd arms it during boot.
const watchdogPath = "/dev/watchdog"

// petInterval is how often this process pets the hardware watchdog. It is far below the timeout of two minutes that is
// set during boot.
const petInterval = 10 * time.Second

// daemonPets reports whether the daemon pets the watchdog that was armed during boot. A witness usually has no watchdog
// configured, and a server may use a different device.
func daemonPets(w config.Watchdog) bool {
	return w.Kind == config.WatchdogDevice && (w.Path == watchdogPath || w.Path == watchdogPath+"0")
}

// bridgedWatchdog pets the hardware watchdog whenever the daemon's watchdog process (the holder) does not. This keeps a
// host running while it is being set up, or if its daemon cannot start or uses another watchdog. The device stays armed
// when the daemon's process takes it over.
type bridgedWatchdog struct {
	mu   sync.Mutex
	file *os.File // nil if the daemon's holder process has the device open, or there is no device
}

// run pets the watchdog forever, except while a guest is running. Then only the daemon's watchdog process may pet it,
// because only that process knows whether the guest is still allowed to run on this host.
func (w *bridgedWatchdog) run() {
	for ; ; time.Sleep(petInterval) {
		w.mu.Lock()
		if w.file != nil && checkIdle("/proc") == nil {
			_, _ = w.file.Write([]byte{0}) // if the write fails, the watchdog resets the host
		}
		w.mu.Unlock()
	}
}

// take opens the watchdog device, unless another process has it open or a guest is running. Opening or closing the
// device counts as a pet. With a guest running, a daemon that keeps crashing would thus keep postponing the reset that
// must stop the guest.
func (w *bridgedWatchdog) take() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file == nil && checkIdle("/proc") == nil {
		if f, err := os.OpenFile(watchdogPath, os.O_WRONLY, 0); err == nil {
			w.file = f
		}
	}
}

// release closes the watchdog device without disarming it, so that the daemon can open it.
func (w *bridgedWatchdog) release() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file != nil {
		_ = w.file.Close() // closing without first writing "V" leaves the watchdog armed
		w.file = nil
	}
}
