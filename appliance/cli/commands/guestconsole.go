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

// trailingOutputTime is how long to keep printing the guest's output after piped input has ended.
const trailingOutputTime = 2 * time.Second

// leaveKey ends a session at a guest's console: Ctrl-], as in telnet and virsh.
const leaveKey = 0x1d

// terminalControls matches carriage returns and control sequences (ECMA-48, 5.4). They are removed from output that
// goes to a file or a pipe.
var terminalControls = regexp.MustCompile(`\r|\x1b\[[0-?]*[ -/]*[@-~]`)

func (v *Runner) consoleCommand() *cobra.Command {
	last := false
	c := &cobra.Command{
		Use:               "console GUEST",
		Short:             "connect to a guest's serial console; Ctrl-] disconnects",
		Args:              AtMost("GUEST"),
		ValidArgsFunction: v.Complete(GuestNames),
		Long: "It prints the guest's recent output first. What you type is sent to the guest. " +
			"The connection\nstays open while the guest moves.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, AGuest); err != nil {
				return err
			}
			b, err := v.Open()
			if err != nil {
				return err
			}
			return v.attachConsole(c.Context(), b, v.In, api.ConsoleRequest{
				Guest:    args[0],
				NoFollow: last || v.In == nil,
			})
		},
	}
	c.Flags().BoolVar(&last, "no-follow", false, "print the recent output, 64 KiB at most, and exit")
	if v.In == nil {
		c.Short, c.Long = "print the recent output of a guest's serial line, 64 KiB at most", ""
	}
	return Needs(api.WatchConsole.Route, c)
}

// attachConsole connects in and the screen to the guest's console until the user disconnects or the input ends.
func (v *Runner) attachConsole(ctx context.Context, b api.Conn, in io.Reader, r api.ConsoleRequest) error {
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	typed, restore := terminal.Raw(in)
	defer restore()
	failed := make(chan error, 1)
	if !r.NoFollow {
		go func() {
			failed <- v.forwardInput(ctx, b, in, r.Guest)
			if !typed { // piped input has ended; wait for the guest's response
				select {
				case <-ctx.Done():
				case <-time.After(trailingOutputTime):
				}
			}
			leave()
		}()
	}
	err := api.WatchConsole.Call(ctx, b, r, func(l api.ConsoleLine) {
		switch {
		case v.JSON:
			_ = v.Screen.Emit("line", l)
		case l.Host != "" && typed:
			fmt.Fprintf(v.Screen.Out, "[guest %s on %s; Ctrl-] leaves]\r\n", r.Guest, l.Host)
		case typed:
			_, _ = v.Screen.Out.Write(l.Text) // pass the guest's escape sequences to the terminal
		default:
			v.Screen.Print(terminalControls.ReplaceAllString(string(l.Text), ""))
		}
	})
	if ctx.Err() == nil {
		return err
	}
	select {
	case err := <-failed:
		return err
	default:
		return nil // interrupted by a signal
	}
}

// forwardInput sends in to the guest's console until it reads leaveKey or the end of the input.
func (v *Runner) forwardInput(ctx context.Context, b api.Conn, in io.Reader, guest string) error {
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
