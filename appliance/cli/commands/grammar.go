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

// CallWait bounds a question or an order; followWait is the time between two
// looks at the log.
const (
	CallWait   = 30 * time.Second
	followWait = time.Second
)

// Verbs are the operator's grammar, for one command.
type Verbs struct {
	// Open reaches the daemon; it is called once a command is understood.
	Open   func() (api.Conn, error)
	Screen *output.Screen
	JSON   bool // print JSON, one object on a line
	// Machine: commands may look at the machine that they are typed on; not at the serial console.
	Machine bool
	// Prefix of a command in advice: "bumpless " on the command line.
	Prefix string
	// In is the input of an interactive command. It is nil at the serial console, which reads command lines itself.
	In io.Reader
	// Ask a person at the terminal; nil where nobody can be asked.
	Ask func(ctx context.Context, question string) (string, error)
}

// Call runs do with the backend and a bounded time.
func (v *Verbs) Call(ctx context.Context, do func(context.Context, api.Conn) error) error {
	b, err := v.Open()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, CallWait)
	defer cancel()
	return do(ctx, b)
}

// Status asks for it; its lists are never null, for those who read JSON.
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

// Answer prints value as JSON, or with print.
func (v *Verbs) Answer(command, kind string, value any, print func()) error {
	if v.JSON {
		return v.Screen.Emit(command, kind, value)
	}
	print()
	return nil
}

// answerAsOf is Answer with the warning before it. There is nothing to print of a
// site that is not known.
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
	return &cobra.Command{Use: "status", Short: "the site as this host knows it: hosts, guests, lease, waiting period", Args: NothingMore,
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
	return &cobra.Command{Use: "guests", Short: "the guests: where they run, their budgets, moves in progress", Args: NothingMore,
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
	return &cobra.Command{Use: "explain [GUEST]", Short: "why a guest is where it is, and what would move it", Args: AtMost("GUEST"),
		Long:              "Without GUEST it explains all of them. It names each host that cannot take the guest, with the\nreason, and what the guest waits for. It changes nothing.",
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
				if s.Index > 0 { // no guest is known by name before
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
				})
			})
		}}
}

func (v *Verbs) adviseCommand() *cobra.Command {
	return &cobra.Command{Use: "advise", Short: "which guests should be moved now, and why", Args: NothingMore,
		Long: "It shows each server's health and load, the hosts that were considered for a guest, and guests that\nno other host can take. It changes nothing. Which of the moves are made without an order, the site file\nsays under `automation`.",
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
	return &cobra.Command{Use: "streams [GUEST]", Short: "GOOSE and Sampled Values of the guests: on time or not, as this host hears them", Args: AtMost("GUEST"),
		Long:              "A guest is moved only while its partners are able to trip: each of their streams is on time, of\ngood quality, and neither simulated nor in test. Which streams: `guests[].streams` of the site file.",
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
	c := &cobra.Command{Use: "events", Short: "what was ordered and decided, from the replicated log", Args: NothingMore,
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
	c.Flags().Uint64Var(&after, "after", 0, "only events after this `entry` of the log, 0 or more; the log keeps the newest 512")
	c.Flags().BoolVar(&follow, "follow", false, "go on until interrupted")
	return c
}

// followEvents looks again and again until ctx ends.
func (v *Verbs) followEvents(ctx context.Context, after uint64) error {
	b, err := v.Open()
	if err != nil {
		return err
	}
	for {
		list, err := api.ListEvents.Call(ctx, b, api.EventsRequest{After: after})
		if ctx.Err() != nil {
			return nil // the way to end it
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

// NothingMore refuses arguments.
func NothingMore(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Misuse("%s takes no argument, got %q", c.Name(), args)
	}
	return nil
}

// AtMost refuses more arguments than names.
func AtMost(names ...string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) > len(names) {
			return Misuse("%s takes %v, got %q too", c.Name(), names, args[len(names):])
		}
		return nil
	}
}

// Report shows an error and returns the exit status.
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
