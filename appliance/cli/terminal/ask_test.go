package terminal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestAskerNeedsTerminal(t *testing.T) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	if Asker(null, func(string) {}) != nil {
		t.Error("Asker(/dev/null) is not nil; want prompts on terminals only")
	}
}

// openPTY returns both ends of a new pseudoterminal.
func openPTY(t *testing.T) (master, tty *os.File) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { master.Close() })
	if err := unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	tty, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tty.Close() })
	return master, tty
}

func TestPasswordAtATerminal(t *testing.T) {
	for _, c := range []struct{ name, typed, want, wantErr string }{
		{"equal", "secret\rsecret\r", "secret", "<nil>"},
		{"different once", "secret\rsecond\rsector\rsector\r", "sector", "<nil>"},
		{"always different", strings.Repeat("secret\rsecond\r", maxPasswordAttempts), "", "the passwords do not match"},
		{"Ctrl-C", "secret\x03", "", "context canceled"},
	} {
		t.Run(c.name, func(t *testing.T) {
			master, tty := openPTY(t)
			screen := make(chan string, 1)
			go func() {
				// An error shows as a wrong result below. ReadAll ends with EIO when tty is closed.
				prompt := make([]byte, len("Password: "))
				_, _ = io.ReadFull(master, prompt)
				_, _ = io.WriteString(master, c.typed)
				rest, _ := io.ReadAll(master)
				screen <- string(prompt) + string(rest)
			}()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if got, err := Password(ctx, tty, tty); got != c.want || fmt.Sprint(err) != c.wantErr {
				t.Fatalf("Password() = %q, %v; want %q, %s", got, err, c.want, c.wantErr)
			}
			if mode, err := unix.IoctlGetTermios(int(tty.Fd()), unix.TCGETS); err != nil || mode.Lflag&unix.ECHO == 0 {
				t.Errorf("echo is off after Password() (error %v); want it restored", err)
			}
			tty.Close()
			if got := <-screen; strings.Contains(got, "sec") {
				t.Errorf("screen = %q; want no echo of the password", got)
			}
		})
	}
}

func TestCtrlDCancelsAQuestionAndEndsItsLine(t *testing.T) {
	master, tty := openPTY(t)
	if _, err := io.WriteString(master, "\x04"); err != nil {
		t.Fatal(err)
	}
	shown := ""
	_, err := Asker(tty, func(text string) { shown += text })(t.Context(), "Name: ")
	if err != context.Canceled || shown != "Name: \n" {
		t.Errorf("ask() = %v after showing %q; want it cancelled, and the line ended", err, shown)
	}
}

func TestPasswordFromAPipe(t *testing.T) {
	for _, in := range []string{" a b \n", " a b \r\nnext\n", " a b "} {
		if got, err := Password(t.Context(), strings.NewReader(in), io.Discard); got != " a b " || err != nil {
			t.Errorf("Password(%q) = %q, %v; want %q", in, got, err, " a b ")
		}
	}
	if _, err := Password(t.Context(), strings.NewReader(""), io.Discard); !errors.Is(err, io.EOF) {
		t.Errorf("Password() of empty input = %v; want EOF", err)
	}
}
