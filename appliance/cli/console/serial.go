package console

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"strconv"
	"syscall"
	"time"

	"go.bug.st/serial"
	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
)

// The delay before reopening a missing or unplugged device starts at reopenMin and doubles up to reopenMax.
const (
	reopenMin = 500 * time.Millisecond
	reopenMax = 5 * time.Second
	// readTimeout is the port's read timeout, after which the reader checks for cancellation.
	readTimeout = 500 * time.Millisecond
)

// Serve runs the console on a serial device until ctx ends. It keeps retrying if the device is missing or disappears.
func Serve(ctx context.Context, device string, baud int, id Identity, mux *api.Mux, log *slog.Logger) {
	others := &portUsers{device: device}
	others.check(log)
	go others.watch(ctx, log)
	serveAgain(ctx, device, log, func(ctx context.Context) error {
		return serveDevice(ctx, device, baud, id, mux, others)
	})
}

// serveAgain calls serve repeatedly, with exponential backoff, until ctx ends.
func serveAgain(ctx context.Context, device string, log *slog.Logger, serve func(context.Context) error) {
	delay, lastLogged := clock.Backoff{Min: reopenMin, Max: reopenMax}, ""
	for ctx.Err() == nil {
		began := time.Now()
		err := serve(ctx)
		if ctx.Err() != nil {
			return
		}
		// Log a repeated error only once; a device can be missing for years.
		if err.Error() != lastLogged {
			lastLogged = err.Error()
			log.Warn("serial console", "device", device, "error", err)
		}
		if time.Since(began) > reopenMax {
			delay.Reset()
			lastLogged = ""
		}
		clock.Pause(ctx, delay.Next())
	}
}

func serveDevice(ctx context.Context, device string, baud int, id Identity, mux *api.Mux, others *portUsers) error {
	port, err := openSerial(device, baud)
	if err != nil {
		return fmt.Errorf("open %s: %w", device, err)
	}
	defer port.Close()
	if err := serveSession(ctx, port, id, mux, others.text); err != nil {
		return fmt.Errorf("%s: %w", device, err)
	}
	return nil
}

// openSerial opens a device with 8 data bits, no parity, 1 stop bit, and no
// modem lines: a console cable has three wires, and a pty has none
// (go.bug.st/serial touches them only for Mode.InitialStatusBits).
func openSerial(device string, baud int) (serial.Port, error) {
	// The library opens the device without O_CLOEXEC, so block forks until setCloseOnExec has set that flag.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	port, err := serial.Open(device,
		&serial.Mode{BaudRate: baud, DataBits: 8, Parity: serial.NoParity, StopBits: serial.OneStopBit})
	if err != nil {
		return nil, err
	}
	if err := errors.Join(setCloseOnExec(), clearExclusive(device), port.SetReadTimeout(readTimeout)); err != nil {
		port.Close()
		return nil, err
	}
	return port, nil
}

// setCloseOnExec sets close-on-exec on every file descriptor above 2. A guest that inherited the port would keep it
// open after the daemon exits. The Go runtime's own descriptors already have the flag.
func setCloseOnExec() error {
	if err := unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC); err != nil {
		return fmt.Errorf("set close-on-exec on the port: %w", err)
	}
	return nil
}

// clearExclusive clears the TIOCEXCL flag that the serial library sets. On a pty, the flag outlives a process that
// dies, and a restarted daemon without CAP_SYS_ADMIN then cannot open its console (measured: EBUSY). The flag protects
// nothing, because only root may open the device.
func clearExclusive(device string) error {
	var want unix.Stat_t
	if err := unix.Stat(device, &want); err != nil {
		return fmt.Errorf("find %s: %w", device, err)
	}
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return fmt.Errorf("find %s among the open files: %w", device, err)
	}
	for _, f := range open {
		fd, err := strconv.Atoi(f.Name())
		if err != nil {
			continue
		}
		var is unix.Stat_t
		if unix.Fstat(fd, &is) == nil && is.Rdev == want.Rdev && is.Mode&unix.S_IFMT == unix.S_IFCHR {
			_ = unix.IoctlSetInt(fd, unix.TIOCNXCL, 0) // fails harmlessly if the device is not a tty
		}
	}
	return nil
}
