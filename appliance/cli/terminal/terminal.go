// Package terminal interacts with the user's terminal: prompts, passwords, raw input and the external editor.
package terminal

import (
	"context"
	"io"
	"os"

	"golang.org/x/term"
)

// descriptor returns the file descriptor of stream and reports whether stream is a terminal.
func descriptor(stream any) (fd int, ok bool) {
	f, ok := stream.(*os.File)
	if !ok {
		return 0, false
	}
	fd = int(f.Fd())
	return fd, term.IsTerminal(fd)
}

// Columns returns the width of the terminal w. ok is false if w is not a terminal, or if TERM is "dumb".
func Columns(w io.Writer) (columns int, ok bool) {
	fd, ok := descriptor(w)
	if !ok || os.Getenv("TERM") == "dumb" {
		return 0, false
	}
	columns, _, err := term.GetSize(fd)
	return columns, err == nil
}

// Raw puts the terminal in into raw mode until restore is called. If in is not a terminal, ok is false and
// restore does nothing.
func Raw(in io.Reader) (ok bool, restore func()) {
	if fd, ok := descriptor(in); ok {
		if previous, err := term.MakeRaw(fd); err == nil {
			return true, func() { _ = term.Restore(fd, previous) }
		}
	}
	return false, func() {}
}

// Interruptible runs do and returns its result, or abandons it and returns ctx.Err() when ctx ends. The program catches
// SIGINT and SIGTERM, so a call that blocks forever, such as a read from a hung device, could otherwise not be
// interrupted.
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
