package rescue

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestOnlyTheMachinesOwnPowerButtonCounts(t *testing.T) {
	sysfs := t.TempDir()
	for event, phys := range map[string]string{
		"event0": "LNXPWRBN/button/input0\n",
		"event1": "usb-0000:00:14.0-2/input0\n",
		"event2": "PNP0C0C/button/input0\n",
		"event3": "PNP0C0D/button/input0\n",
	} {
		dir := filepath.Join(sysfs, "class/input", event, "device")
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(dir+"/phys", []byte(phys), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := Buttons(sysfs, "/dev"), []string{"/dev/input/event0",
		"/dev/input/event2"}; !slices.Equal(got, want) {
		t.Errorf("Buttons() = %v; want %v: no keyboard, no lid", got, want)
	}
}

// button creates a fake event device. It returns the device's path and a function that sends a key event.
func button(t *testing.T) (path string, press func(code uint16, value uint32)) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "event0")
	if err := unix.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return path, func(code uint16, value uint32) {
		event := make([]byte, 16, eventSize)
		event = binary.NativeEndian.AppendUint16(event, keyEvent)
		event = binary.NativeEndian.AppendUint16(event, code)
		if _, err := f.Write(binary.NativeEndian.AppendUint32(event, value)); err != nil {
			t.Error(err)
		}
	}
}

func listen(t *testing.T, path string) *Listener {
	t.Helper()
	l, err := Listen([]string{path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l
}

func TestAPressOfTheButtonIsSeen(t *testing.T) {
	path, press := button(t)
	l := listen(t, path)
	press(powerKey, 0)
	press(powerKey, down)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := l.Await(ctx); err != nil {
		t.Errorf("Await() = %v; want nil", err)
	}
}

func TestOtherKeysAndReleasesAreIgnored(t *testing.T) {
	path, press := button(t)
	l := listen(t, path)
	press(30, down)
	press(powerKey, 0)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := l.Await(ctx); !errors.Is(err, ErrNotPressed) {
		t.Errorf("Await() = %v; want %v", err, ErrNotPressed)
	}
}

func TestListenFailsWithoutButton(t *testing.T) {
	for _, buttons := range [][]string{nil, {"/nowhere/event0"}} {
		if _, err := Listen(buttons); err == nil {
			t.Errorf("Listen(%v) = nil; want the reason", buttons)
		}
	}
}
