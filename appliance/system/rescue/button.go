// Package rescue provides a root shell on a serial port, and a check that the user is physically at the machine. The
// user proves that by pressing the power button. The kernel reports the press as a key event (evdev) and takes no
// action itself.
package rescue

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ErrNotPressed is returned by Await if the button is not pressed in time.
var ErrNotPressed = errors.New("the power button was not pressed")

// buttons are the ACPI device names of the chipset's fixed power button and of a board-defined one. They exclude the
// power key of a keyboard.
var buttons = []string{"LNXPWRBN/", "PNP0C0C/"}

// Buttons returns the event devices of this machine's power buttons. sysfs and dev are normally /sys and /dev.
func Buttons(sysfs, dev string) (list []string) {
	found, _ := filepath.Glob(sysfs + "/class/input/event*/device/phys") // Glob fails only on a bad pattern
	for _, file := range found {
		phys, _ := os.ReadFile(file) // the device may have disappeared
		if slices.ContainsFunc(buttons, func(b string) bool { return strings.HasPrefix(string(phys), b) }) {
			list = append(list, filepath.Join(dev, "input", filepath.Base(filepath.Dir(filepath.Dir(file)))))
		}
	}
	return list
}

// Listener watches power buttons for a press.
type Listener struct {
	open    []*os.File
	pressed chan bool // one value per button: true after a press, false after a read error
}

// Listen starts watching the given event devices. It returns an error if it can open none of them.
func Listen(buttons []string) (*Listener, error) {
	l := &Listener{pressed: make(chan bool, len(buttons))}
	problem := errors.New("no power button was found on this machine")
	for _, path := range buttons {
		f, err := os.Open(path)
		if err != nil {
			problem = err
			continue
		}
		l.open = append(l.open, f)
		go func() { l.pressed <- awaitPress(f) }()
	}
	if len(l.open) == 0 {
		return nil, problem
	}
	return l, nil
}

// Close stops watching the buttons.
func (l *Listener) Close() {
	for _, f := range l.open {
		f.Close() // also stops the goroutine that reads f
	}
}

// Await waits until a button has been pressed since Listen. It returns ErrNotPressed if ctx ends first.
func (l *Listener) Await(ctx context.Context) error {
	for range l.open {
		select {
		case yes := <-l.pressed:
			if yes {
				return nil
			}
		case <-ctx.Done():
			return ErrNotPressed
		}
	}
	return errors.New("the power button cannot be read")
}

// The layout of struct input_event on 64-bit machines (linux/input.h) is 16 bytes of time, then type, code and value.
const (
	eventSize = 24
	keyEvent  = 1
	powerKey  = 116
	down      = 1
)

// awaitPress reads events from f. It returns true at the first press of the power button, or false on a read error.
func awaitPress(f io.Reader) bool {
	var event [eventSize]byte
	for {
		if _, err := io.ReadFull(f, event[:]); err != nil {
			return false
		}
		kind, code := binary.NativeEndian.Uint16(event[16:]), binary.NativeEndian.Uint16(event[18:])
		if kind == keyEvent && code == powerKey && binary.NativeEndian.Uint32(event[20:]) == down {
			return true
		}
	}
}
