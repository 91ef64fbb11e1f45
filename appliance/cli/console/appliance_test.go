package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"bumpless/appliance/api/apitest"
	"bumpless/appliance/config"
)

// newAppliance serves an appliance console on a new pty. Its commands store their arguments in got.
func newAppliance(t *testing.T, backend *apitest.Daemon, got *[]string) *pty {
	p := newPTY(t)
	a := Appliance{Greeting: "a new host", Prompt: "setup", Commands: []Command{
		{Use: "name NAME", Short: "set the name", Run: func(out io.Writer, args []string) error {
			*got = args
			if len(args) != 1 {
				return errors.New("usage: `name NAME`")
			}
			return nil
		}},
		{Use: "certificate", Short: "paste it", Text: true, Run: func(out io.Writer, args []string) error {
			*got = args
			return nil
		}},
		{Use: "create", Converse: func(ctx context.Context, d Dialogue, _ []string) error {
			name, err := d.Ask(ctx, "Name: ")
			if err != nil {
				return err
			}
			password, err := d.AskSecret(ctx, "Password: ")
			fmt.Fprintf(d, "got %s and %d bytes\n", name, len(password))
			return err
		}},
	}}
	if backend != nil {
		a.Backend = backend.Conn()
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		ServeAppliance(ctx, p.device, 115200, nil, func(config.User) Appliance { return a },
			slog.New(slog.NewTextHandler(io.Discard, nil)))
	}()
	t.Cleanup(func() { cancel(); <-done })
	return p
}

func TestAHostIsSetUpAtItsConsole(t *testing.T) {
	var got []string
	p := newAppliance(t, nil, &got)
	p.expect("setup> ")
	for _, c := range []struct{ keys, want string }{
		{"help\r", "name NAME                  set the name"},
		{"name\r", "not done: usage: `name NAME`"},
		{"na\thost-a\r", "name host-a"},
		{"guests\r", "no command \"guests\""},
	} {
		p.enter(c.keys)
		if out := p.expect("setup> "); !strings.Contains(out, c.want) {
			t.Errorf("%q = %q; want %q", c.keys, out, c.want)
		}
	}
}

func TestACommandAsksQuestions(t *testing.T) {
	p := newAppliance(t, nil, new([]string))
	p.expect("setup> ")
	p.enter("create\ranna\r") // the answer is typed ahead
	p.expect("Password: ")
	p.enter("secret\r")
	if out := p.expect("setup> "); !strings.Contains(out, "got anna and 6 bytes") || strings.Contains(out, "secret") {
		t.Errorf("output = %q; want both answers, and no echo of the password", out)
	}

	p.enter("create\r\r")
	p.expect("Password: ")
	p.enter("half\x03")
	p.expect("setup> ")
	p.enter("name x y\r")
	if out := p.expect("setup> "); !strings.Contains(out, "name x y") || !strings.Contains(out, "usage") {
		t.Errorf("output after Ctrl-C = %q; want the echo and the result of the next command", out)
	}
}

func TestATextIsPasted(t *testing.T) {
	var got []string
	p := newAppliance(t, nil, &got)
	p.expect("setup> ")
	text := "-----BEGIN-----\n" + strings.Repeat(strings.Repeat("A", 64)+"\n", 100) + "\nname other\n-----END-----\n"
	p.enter("certificate\r")
	p.expect("Ctrl-C cancels.")
	for line := range strings.Lines(text) {
		p.enter(strings.TrimSuffix(line, "\n") + "\r")
	}
	p.enter(".\r")
	p.expect("setup> ")
	if len(got) != 1 || got[0] != text {
		t.Errorf("the command got %d words, %q; want the text", len(got), got)
	}
	p.enter("certificate\r")
	p.expect("Ctrl-C cancels.")
	p.enter("half\r\x03")
	p.expect("setup> ")
	p.enter("name host-a\r")
	p.expect("setup> ")
	if len(got) != 1 || got[0] != "host-a" {
		t.Errorf("after Ctrl-C the command got %q; want a name", got)
	}
}

func TestAnApplianceHasTheOperatorsCommandsToo(t *testing.T) {
	var got []string
	p := newAppliance(t, &apitest.Daemon{}, &got)
	p.expect("setup> ")
	p.enter("guest list\r")
	if out := p.expect("setup> "); !strings.Contains(out, "main1") {
		t.Errorf("guests = %q; want the guests", out)
	}
	p.enter("help\r")
	if out := p.expect("setup> "); !strings.Contains(out, "balance") || !strings.Contains(out, "certificate") {
		t.Errorf("help = %q; want both kinds of commands", out)
	}
}
