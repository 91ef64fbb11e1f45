package terminal

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// maxAnswer bounds what is typed at a question, in bytes.
const maxAnswer = 4096

// Asker returns what puts a question and reads the answer, if in is a terminal; else nil.
func Asker(in io.Reader, show func(question string)) func(context.Context, string) (string, error) {
	f, ok := in.(*os.File)
	if !ok {
		return nil
	}
	if _, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS); err != nil {
		return nil
	}
	return func(ctx context.Context, question string) (string, error) {
		show(question)
		return Interruptible(ctx, func() (string, error) {
			line, err := bufio.NewReader(io.LimitReader(f, maxAnswer)).ReadString('\n')
			return strings.TrimSpace(line), err
		})
	}
}

// Password asks twice at a terminal, without showing what is typed. Elsewhere it takes
// one line.
func Password(ctx context.Context, in io.Reader, questions io.Writer) (string, error) {
	lines := bufio.NewReader(io.LimitReader(in, maxAnswer))
	line := func(question string) (string, error) {
		return Interruptible(ctx, func() (string, error) {
			fmt.Fprint(questions, question)
			text, err := lines.ReadString('\n')
			if errors.Is(err, io.EOF) && text != "" {
				err = nil
			}
			return strings.TrimRight(text, "\r\n"), err
		})
	}
	hidden, restore := set(in, func(t *unix.Termios) { t.Lflag &^= unix.ECHO })
	defer restore()
	if !hidden {
		return line("")
	}
	defer fmt.Fprintln(questions)
	first, err := line("Password: ")
	if err != nil {
		return "", err
	}
	second, err := line("\nOnce more: ")
	if err == nil && first != second {
		err = errors.New("the two passwords differ: nothing was made")
	}
	return first, err
}
