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

// HolderCommand is the subcommand that keeps the watchdog device open (see device.Hold). Its arguments are the paths of
// a socket and of the device.
const HolderCommand = "watchdog-holder"

// WatchdogOf returns the Opener of this host's watchdog, or nil if it has none. binary is the path of this program.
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

// startHolder starts the watchdog holder in its own session, so that it outlives the daemon. Its log file is next
// to its socket.
func startHolder(binary, socket, device string) error {
	log, err := os.OpenFile(socket+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(binary, HolderCommand, socket, device)
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // only reaps the process; its state is read through the socket
	return nil
}
