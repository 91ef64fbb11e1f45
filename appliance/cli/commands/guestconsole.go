package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/terminal"
)

// serverTimeout is for what a guest says to the end of a file that was typed at it.
const answerWait = 2 * time.Second

// leaveKey ends a session at a guest's console: Ctrl-], as in telnet and virsh.
const leaveKey = 0x1d

// forTerminals are carriage returns and control sequences (ECMA-48, 5.4), which a file or a pipe does without.
var forTerminals = regexp.MustCompile(`\r|\x1b\[[0-?]*[ -/]*[@-~]`)

func (v *Verbs) consoleCommand() *cobra.Command {
	last := false
	c := &cobra.Command{Use: "console GUEST", Short: "a guest's serial line: what it said last, and then what it says; Ctrl-] leaves", Args: AtMost("GUEST"), ValidArgsFunction: v.Complete(GuestNames),
		Long: "What you type goes to the guest. The line stays open while the guest moves.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.Need(c, args, AGuest); err != nil {
				return err
			}
			b, err := v.Open()
			if err != nil {
				return err
			}
			return v.talk(c.Context(), b, v.In, api.ConsoleRequest{Guest: args[0], NoFollow: last || v.In == nil})
		}}
	c.Flags().BoolVar(&last, "no-follow", false, "end after what it said so far, 64 KiB at most")
	if v.In == nil {
		c.Short, c.Long = "print the recent output of a guest's serial line, 64 KiB at most", ""
	}
	return c
}

// talk until the person leaves, or input ends.
func (v *Verbs) talk(ctx context.Context, b api.Conn, in io.Reader, r api.ConsoleRequest) error {
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	typed, restore := terminal.Raw(in)
	defer restore()
	failed := make(chan error, 1)
	if !r.NoFollow {
		go func() {
			failed <- v.pass(ctx, b, in, r.Guest)
			if !typed { // a file that has ended: the guest has yet to answer
				select {
				case <-ctx.Done():
				case <-time.After(answerWait):
				}
			}
			leave()
		}()
	}
	err := api.WatchConsole.Call(ctx, b, r, func(l api.ConsoleLine) {
		switch {
		case v.JSON:
			_ = v.Screen.Emit("console", "line", l)
		case l.Host != "" && typed:
			fmt.Fprintf(v.Screen.Out, "[guest %s on %s; Ctrl-] leaves]\r\n", r.Guest, l.Host)
		case typed:
			_, _ = v.Screen.Out.Write(l.Text) // its escape sequences are for this terminal
		default:
			v.Screen.Print(forTerminals.ReplaceAllString(string(l.Text), ""))
		}
	})
	if ctx.Err() == nil {
		return err
	}
	select {
	case err := <-failed:
		return err
	default:
		return nil // left by a signal
	}
}

// pass what is typed to the guest, until leaveKey or the end of in.
func (v *Verbs) pass(ctx context.Context, b api.Conn, in io.Reader, guest string) error {
	buffer := make([]byte, 1024)
	for ctx.Err() == nil {
		n, err := in.Read(buffer)
		for i, c := range buffer[:n] {
			if c == leaveKey {
				n, err = i, io.EOF
				break
			}
		}
		if n > 0 {
			if _, err := api.WriteConsole.Call(ctx, b, api.TypeRequest{Guest: guest, Text: buffer[:n]}); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}
