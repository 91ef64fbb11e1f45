package fencing

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"bumpless/appliance/config"
	"bumpless/watchdog/device"
)

// HolderVerb of the program, followed by a socket and a device: the process
// that keeps the watchdog's device open (device.Hold).
const HolderVerb = "watchdog-holder"

// WatchdogOf opens this host's watchdog; nil when it has none. binary is this program.
func WatchdogOf(w config.Watchdog, runDir, binary string) Opener {
	switch w.Kind {
	case config.WatchdogDevice:
		h := device.Holder{Socket: filepath.Join(runDir, "watchdog.sock"), Device: w.Path}
		h.Start = func() error { return startHolder(binary, h.Socket, h.Device) }
		return func(timeout, notAfter time.Duration, idle bool) (device.Device, error) {
			h := h
			h.Timeout = timeout
			d, err := h.Open(notAfter, idle)
			if err != nil {
				return nil, err
			}
			return d, nil
		}
	case config.WatchdogPowerStrip:
		return func(timeout, _ time.Duration, _ bool) (device.Device, error) {
			d, err := device.OpenPowerStrip(w.Path, timeout)
			if err != nil {
				return nil, err
			}
			return d, nil
		}
	}
	return nil
}

// startHolder starts the holder in a session of its own: it outlives the
// daemon. What it says goes beside its socket.
func startHolder(binary, socket, device string) error {
	log, err := os.OpenFile(socket+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(binary, HolderVerb, socket, device)
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // only so that it leaves no zombie; the socket tells how it is
	return nil
}
