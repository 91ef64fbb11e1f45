// Package rescue has root's shell at a serial port, and the proof that somebody is at the machine:
// its power button is pressed. The kernel tells of that as of a key (evdev), and does nothing by
// itself.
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

// ErrNobody is the error of Await when its time is over.
var ErrNobody = errors.New("nobody pressed the power button")

// buttons of ACPI, by the names of their devices: the chipset's own one, and one that the
// board describes. The power key of a keyboard is none of them.
var buttons = []string{"LNXPWRBN/", "PNP0C0C/"}

// Buttons lists the files in dev that tell of this machine's power buttons. sysfs is /sys.
func Buttons(sysfs, dev string) (list []string) {
	found, _ := filepath.Glob(sysfs + "/class/input/event*/device/phys") // fails for a malformed pattern only
	for _, file := range found {
		phys, _ := os.ReadFile(file) // a device may go away
		if slices.ContainsFunc(buttons, func(b string) bool { return strings.HasPrefix(string(phys), b) }) {
			list = append(list, filepath.Join(dev, "input", filepath.Base(filepath.Dir(filepath.Dir(file)))))
		}
	}
	return list
}

// Listener hears the buttons.
type Listener struct {
	open    []*os.File
	pressed chan bool // from each button: whether it was pressed before it could not be read any more
}

// Listen to the buttons from now on. It fails where none can be heard.
func Listen(buttons []string) (*Listener, error) {
	l := &Listener{pressed: make(chan bool, len(buttons))}
	problem := errors.New("this machine has no power button that its system hears")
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

// Close ends it.
func (l *Listener) Close() {
	for _, f := range l.open {
		f.Close() // ends its reader
	}
}

// Await that a button is pressed after Listen. It returns ErrNobody when ctx ends before.
func (l *Listener) Await(ctx context.Context) error {
	for range l.open {
		select {
		case yes := <-l.pressed:
			if yes {
				return nil
			}
		case <-ctx.Done():
			return ErrNobody
		}
	}
	return errors.New("the power button cannot be read")
}

// Events of the kernel's input layer on 64-bit machines (linux/input.h): two words of time, then
// type, code and value.
const (
	eventSize = 24
	keyEvent  = 1
	powerKey  = 116
	down      = 1
)

// awaitPress tells whether the button was pressed before its file ended.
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
