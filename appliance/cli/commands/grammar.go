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

// CallWait is the timeout of one request. followWait is the interval at which commands poll the daemon.
const (
	CallWait   = 30 * time.Second
	followWait = time.Second
)

// Verbs holds the connection, the output and the options that the commands share during one invocation.
type Verbs struct {
	// Open connects to the daemon. It is called only after the command line has been parsed.
	Open   func() (api.Conn, error)
	Screen *output.Screen
	JSON   bool // print JSON, one object on each line
	// Machine is true if commands may inspect the local machine. It is false at the serial console.
	Machine bool
	// Prefix precedes the commands that messages suggest. It is "bumpless " on the command line.
	Prefix string
	// In is the input of an interactive command. It is nil at the serial console, which reads command lines itself.
	In io.Reader
	// Ask prompts the user at the terminal and returns the answer. It is nil if the session is not interactive.
	Ask func(ctx context.Context, question string) (string, error)
}

// Call connects to the daemon and runs do with a timeout of CallWait.
func (v *Verbs) Call(ctx context.Context, do func(context.Context, api.Conn) error) error {
	b, err := v.Open()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, CallWait)
	defer cancel()
	return do(ctx, b)
}

// Status returns the daemon's status. Nil lists are replaced by empty ones, so that JSON output has no null.
func (v *Verbs) Status(ctx context.Context, b api.Conn) (api.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, CallWait)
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
func (v *Verbs) Answer(command, kind string, value any, print func()) error {
	if v.JSON {
		return v.Screen.Emit(command, kind, value)
	}
	print()
	return nil
}

// answerAsOf is like Answer, but first warns if the host's state may be stale. It does not call print if the host has
// no cluster state yet.
func (v *Verbs) answerAsOf(command string, s api.Status, kind string, value any, print func()) error {
	if v.JSON {
		return v.Screen.EmitAsOf(command, s, kind, value)
	}
	if warning := output.Age(s); warning != "" {
		v.Screen.Printf("%s\n", warning)
	}
	if s.Index > 0 {
		print()
	}
	return nil
}

func (v *Verbs) statusCommand() *cobra.Command {
	return &cobra.Command{Use: "status", Short: "show the state of the site: redundancy, alarms, hosts and guests", Args: NothingMore,
		RunE: func(c *cobra.Command, _ []string) error {
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				s, err := v.Status(ctx, b)
				if err != nil {
					return err
				}
				return v.Answer("status", "status", s, func() { output.PrintStatus(v.Screen, s) })
			})
		}}
}

func (v *Verbs) guestsCommand() *cobra.Command {
	return &cobra.Command{Use: "guests", Short: "list the guests with their state, host and downtime budget", Args: NothingMore,
Long: "STATE comes from the cluster state, so it is the same on every host: running, moving, paused,\nwaiting (for a host to start on), stopping or stopped. `streams` shows whether a running guest\npublishes on time.",
RunE: func(c *cobra.Command, _ []string) error {
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				s, err := v.Status(ctx, b)
				if err != nil {
					return err
				}
				return v.answerAsOf("guests", s, "guests", s.Guests, func() { output.PrintGuests(v.Screen, s) })
			})
		}}
}

func (v *Verbs) explainCommand() *cobra.Command {
	return &cobra.Command{Use: "explain [GUEST]", Short: "explain why a guest is on its host, and what would move it", Args: AtMost("GUEST"),
		Long:              "Without GUEST it explains all guests, and shows how the failover delay is calculated. It lists\neach host that cannot take the guest, with the reason, and what the guest is waiting for.\nIt changes nothing.",
		ValidArgsFunction: v.Complete(GuestNames),
		RunE: func(c *cobra.Command, args []string) error {
			r := api.ExplainRequest{}
			if len(args) == 1 {
				r.Guest = args[0]
			}
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				s, err := v.Status(ctx, b)
				if err != nil {
					return err
				}
				list := []api.Explanation{}
				if s.Index > 0 { // without cluster state, the host knows no guests
					list, err = api.Explain.Call(ctx, b, r)
				}
				if err != nil {
					return err
				}
				return v.answerAsOf("explain", s, "explanations", list, func() {
					if len(list) == 0 {
						v.Screen.Printf("no guests\n")
					}
					for _, e := range list {
						v.Screen.Printf("%s: %s\n", e.Guest, e.Text)
}
if r.Guest == "" && s.FailoverDelay != "" {
v.Screen.Printf("%s\n", s.FailoverDelay)
}
				})
			})
		}}
}

func (v *Verbs) adviseCommand() *cobra.Command {
	return &cobra.Command{Use: "advise", Short: "recommend which guests to move now, and why", Args: NothingMore,
		Long: "It shows each server's health and load, the candidate hosts for each guest, and the guests that\nno other host can take. It changes nothing. The `automation` section of the configuration\ndecides which of these moves are made automatically.",
		RunE: func(c *cobra.Command, _ []string) error {
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				a, err := api.Advise.Call(ctx, b, api.Nothing{})
				if err != nil {
					return err
				}
				return v.Answer("advise", "advice", a, func() {
					for _, line := range a.Text {
						v.Screen.Printf("%s\n", line)
					}
				})
			})
		}}
}

func (v *Verbs) streamsCommand() *cobra.Command {
	return &cobra.Command{Use: "streams [GUEST]", Short: "show whether the guests' GOOSE and Sampled Values reach this host on time", Args: AtMost("GUEST"),
		Long:              "A guest is moved only while its partners are able to trip: each of their streams must be on time,\nof good quality, and neither simulated nor in test mode. `guests[].streams` in the configuration\nlists the streams to monitor.",
		ValidArgsFunction: v.Complete(GuestNames),
		RunE: func(c *cobra.Command, args []string) error {
			r := api.StreamsRequest{}
			if len(args) == 1 {
				r.Guest = args[0]
			}
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				list, err := api.ListStreams.Call(ctx, b, r)
				if err != nil {
					return err
				}
				return v.Answer("streams", "streams", list, func() { output.PrintStreams(v.Screen, list) })
			})
		}}
}

func (v *Verbs) eventsCommand() *cobra.Command {
	var after uint64
	var follow bool
	c := &cobra.Command{Use: "events", Short: "list the requests and decisions recorded in the cluster", Args: NothingMore,
		RunE: func(c *cobra.Command, _ []string) error {
			if follow {
				return v.followEvents(c.Context(), after)
			}
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				list, err := api.ListEvents.Call(ctx, b, api.EventsRequest{After: after})
				if err != nil {
					return err
				}
				return v.Answer("events", "events", list, func() {
					for _, e := range list {
						output.PrintEvent(v.Screen, e)
					}
				})
			})
		}}
	c.Flags().Uint64Var(&after, "after", 0, "show only events after this Raft log `index`; the cluster keeps the newest 512")
	c.Flags().BoolVar(&follow, "follow", false, "print new events until interrupted")
	return c
}

// followEvents polls for new events and prints them until ctx ends.
func (v *Verbs) followEvents(ctx context.Context, after uint64) error {
	b, err := v.Open()
	if err != nil {
		return err
	}
	for {
		list, err := api.ListEvents.Call(ctx, b, api.EventsRequest{After: after})
		if ctx.Err() != nil {
			return nil // an interrupt is the normal way to stop
		}
		if err != nil {
			return err
		}
		for _, e := range list {
			after = max(after, e.Index)
			if err := v.Answer("events", "event", e, func() { output.PrintEvent(v.Screen, e) }); err != nil {
				return err
			}
		}
		select {
		case <-time.After(followWait):
		case <-ctx.Done():
			return nil
		}
	}
}

// NothingMore is the argument validator of commands that take no arguments.
func NothingMore(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Misuse("%s takes no argument, got %q", c.Name(), args)
	}
	return nil
}

// AtMost returns an argument validator that allows at most one argument for each of names.
func AtMost(names ...string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) > len(names) {
			return Misuse("%s takes only %v; unexpected arguments %q", c.Name(), names, args[len(names):])
		}
		return nil
	}
}

// Report prints err and returns the exit status for it.
func (v *Verbs) Report(command string, err error, errs *output.Screen) int {
	var e *Ended
	if errors.As(err, &e) {
		return e.Status
	}
	status, refusal := verdict(err)
	if v.JSON {
		if v.Screen.Emit(command, "error", refusal) == nil {
			return status
		}
	}
	kind := map[int]string{Refused: "refused: "}[status]
	errs.Printf("%s%s\n", kind, refusal.Text)
	return status
}
