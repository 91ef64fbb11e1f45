package system

import (
	"os"
	"sync"
	"time"

	"bumpless/appliance/config"
)

// watchdogPath of the first watchdog, which the start has armed (image/initrd).
const watchdogPath = "/dev/watchdog"

// petEvery is far below the start's timeout of two minutes.
const petEvery = 10 * time.Second

// petted tells whether the daemon pets the device that the start has armed. That of a witness
// has none as a rule, and a server can use another one.
func petted(w config.Watchdog) bool {
	return w.Kind == config.WatchdogDevice && (w.Path == watchdogPath || w.Path == watchdogPath+"0")
}

// bridgedWatchdog pets the watchdog as long as no daemon does: a host that is being
// set up, or whose daemon cannot start or has another watchdog, keeps running. The daemon
// takes the device over; whoever lets go leaves it armed.
type bridgedWatchdog struct {
	mu   sync.Mutex
	file *os.File // nil while the daemon's holder has it, or there is none
}

// run pets for the life of the host, but not while a guest runs: only the daemon knows
// whether that one may still run here.
func (w *bridgedWatchdog) run() {
	for ; ; time.Sleep(petEvery) {
		w.mu.Lock()
		if w.file != nil && idle("/proc") == nil {
			_, _ = w.file.Write([]byte{0}) // a device that takes no pet resets the host
		}
		w.mu.Unlock()
	}
}

// take the device, unless somebody has it.
func (w *bridgedWatchdog) take() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file == nil {
		if f, err := os.OpenFile(watchdogPath, os.O_WRONLY, 0); err == nil {
			w.file = f
		}
	}
}

// leave the device to the daemon, armed.
func (w *bridgedWatchdog) leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file != nil {
		_ = w.file.Close() // without the magic letter
		w.file = nil
	}
}
