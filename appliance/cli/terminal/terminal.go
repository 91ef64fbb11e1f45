// Package terminal is the person's terminal, where a command line is typed: questions,
// passwords, single keys, its size, and the editor that the person likes.
package terminal

import (
	"context"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Columns of the terminal that w is; ok is false when it is none.
func Columns(w io.Writer) (columns int, ok bool) {
	f, ok := w.(*os.File)
	if !ok || os.Getenv("TERM") == "dumb" {
		return 0, false
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, false
	}
	return int(size.Col), true
}

// Raw passes each key on at once, if in is a terminal.
func Raw(in io.Reader) (is bool, restore func()) {
	return set(in, func(t *unix.Termios) { // cfmakeraw(3)
		t.Iflag &^= unix.IGNBRK | unix.BRKINT | unix.PARMRK | unix.ISTRIP | unix.INLCR | unix.IGNCR | unix.ICRNL | unix.IXON
		t.Oflag &^= unix.OPOST
		t.Lflag &^= unix.ECHO | unix.ECHONL | unix.ICANON | unix.ISIG | unix.IEXTEN
		t.Cflag = t.Cflag&^(unix.CSIZE|unix.PARENB) | unix.CS8
	})
}

// set changes the terminal that in is, until restore is called.
func set(in io.Reader, change func(*unix.Termios)) (is bool, restore func()) {
	f, file := in.(*os.File)
	if !file {
		return false, func() {}
	}
	before, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	if err != nil {
		return false, func() {}
	}
	after := *before
	change(&after)
	if err := unix.IoctlSetTermios(int(f.Fd()), unix.TCSETS, &after); err != nil {
		return false, func() {}
	}
	return true, func() { _ = unix.IoctlSetTermios(int(f.Fd()), unix.TCSETS, before) }
}

// Interruptible does what may never end, such as reading from a medium that does
// not answer, and leaves it alone once ctx ends: the signals that would end the
// program are caught.
func Interruptible[T any](ctx context.Context, do func() (T, error)) (T, error) {
	var result T
	var err error
	done := make(chan struct{})
	go func() {
		result, err = do()
		close(done)
	}()
	select {
	case <-done:
		return result, err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}
