package commands

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

// CallTimeout is the timeout of one request. pollInterval is the interval at which commands poll the daemon.
const (
	CallTimeout  = 30 * time.Second
	pollInterval = time.Second
)

// Runner holds the connection, the output and the options that the commands share during one invocation.
type Runner struct {
	// Open connects to the daemon. It is called only after the command line has been parsed.
	Open   func() (api.Conn, error)
	Screen *output.Screen
	JSON   bool // print JSON, one object on each line
	// Machine is true if commands may inspect the local machine. It is false at the serial console.
	Machine bool
	// Prefix precedes the commands that messages suggest. It is "bumpless " on the command line.
	Prefix string
	// Role returns the user's role, or "" if it is not known without a request. It may be nil. The role only selects
	// what is shown; the daemon checks every request.
	Role func() string
	// In is the input of an interactive command. It is nil at the serial console, which reads command lines itself.
	In io.Reader
	// Ask prompts the user at the terminal and returns the answer. It is nil if the session is not interactive.
	Ask func(ctx context.Context, question string) (string, error)
}

func (v *Runner) role() string {
	if v.Role == nil {
		return ""
	}
	return v.Role()
}

// may reports whether the user's role has the effect, or is not known.
func (v *Runner) may(e api.Effect) bool {
	role := v.role()
	return role == "" || api.Caller{Role: role}.May(e)
}

// Call connects to the daemon and runs do with a timeout of CallTimeout.
func (v *Runner) Call(ctx context.Context, do func(context.Context, api.Conn) error) error {
	b, err := v.Open()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	return do(ctx, b)
}

// Status returns the daemon's status. Nil lists are replaced by empty ones, so that JSON output has no null.
func (v *Runner) Status(ctx context.Context, b api.Conn) (api.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	s, err := api.GetStatus.Call(ctx, b, api.Nothing{})
	if s.Hosts == nil {
		s.Hosts = []api.HostStatus{}
	}
	if s.Guests == nil {
		s.Guests = []api.Guest{}
	}
	if s.Paths == nil {
		s.Paths = []api.HostPaths{}
	}
	return s, err
}

// Answer prints value as JSON if --json is set, and calls print otherwise.
func (v *Runner) Answer(kind string, value any, print func()) error {
	if v.JSON {
		return v.Screen.Emit(kind, value)
	}
	print()
	return nil
}

// answerAsOf is like Answer, but first warns if the host's state may be stale. It does not call print if the host has
// no cluster state yet.
func (v *Runner) answerAsOf(s api.Status, kind string, value any, print func()) error {
	if v.JSON {
		return v.Screen.EmitAsOf(s, kind, value)
	}
	if warning := output.StaleWarning(s); warning != "" {
		v.Screen.Printf("%s\n", warning)
	}
	if s.Index > 0 {
		print()
	}
	return nil
}

// NoArgs is the argument validator of commands that take no arguments.
func NoArgs(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Misuse("%s takes no argument, got %q", path(c), args)
	}
	return nil
}

// AtMost returns an argument validator that allows at most one argument for each of names.
func AtMost(names ...string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) > len(names) {
			return Misuse("%s takes only %v; unexpected arguments %q", path(c), names, args[len(names):])
		}
		return nil
	}
}

// Report prints err and returns the exit status for it.
func (v *Runner) Report(err error, errs *output.Screen) int {
	var e *Ended
	if errors.As(err, &e) {
		return e.Status
	}
	status, refusal := classifyError(err)
	if v.JSON {
		if v.Screen.Emit("error", refusal) == nil {
			return status
		}
	}
	kind := map[int]string{Refused: "refused: "}[status]
	errs.Printf("%s%s\n", kind, refusal.Text)
	return status
}
