package commands

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

func (v *Runner) statusCommand() *cobra.Command {
	var check bool
	c := &cobra.Command{
		Use:   "status",
		Short: "show the state of the site: redundancy, alarms, hosts and guests",
		Args:  NoArgs,
		Long: "With --check, the exit status follows monitoring plug-ins: 0 no alarm; 1 a high or low alarm;\n" +
			"2 an urgent alarm; 3 unknown, as when the daemon does not answer.",
		RunE: func(c *cobra.Command, _ []string) error {
			if check {
				return v.check(c.Context())
			}
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				s, err := v.Status(ctx, b)
				if err != nil {
					return err
				}
				return v.Answer("status", s, func() { output.PrintStatus(v.Screen, s) })
			})
		},
	}
	c.Flags().BoolVar(&check, "check", false, "print one line, and exit like a monitoring plug-in")
	return c
}

func (v *Runner) listGuestsCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "list the guests with their state, host and downtime budget",
		Args:  NoArgs,
		Long: "STATE is running, starting, moving, waiting (for a host to start on), stopping or stopped, or a\n" +
			"fault such as silent or halted. `guest show` shows the state of each stream.",
		RunE: func(c *cobra.Command, _ []string) error {
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				s, err := v.Status(ctx, b)
				if err != nil {
					return err
				}
				return v.answerAsOf(s, "guests", s.Guests, func() { output.PrintGuests(v.Screen, s) })
			})
		},
	}
}

func (v *Runner) showGuestCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "show [GUEST]",
		Short: "show why a guest is on its host, what it waits for, and whether its streams are on time",
		Args:  AtMost("GUEST"),
		Long: "Without GUEST it shows all guests. It lists each host that cannot take the guest, with the reason.\n\n" +
			"The GOOSE and Sampled Values streams are those of `guests[].streams`, as the answering server receives\n" +
			"them. A guest is moved only while its partners are able to trip: " +
			"each of their streams must be on time,\n" +
			"of good quality, and neither simulated nor in test mode.",
		ValidArgsFunction: v.Complete(GuestNames),
		RunE: func(c *cobra.Command, args []string) error {
			guest := strings.Join(args, "")
			if err := v.showPlacement(c.Context(), guest); err != nil {
				return err
			}
			return v.showStreams(c.Context(), guest)
		},
	}
}

// showPlacement explains the placement of a guest, or of all guests if guest is "".
func (v *Runner) showPlacement(ctx context.Context, guest string) error {
	list := []api.Explanation{}
	s, err := Get(ctx, v, api.GetStatus, api.Nothing{})
	if err == nil && s.Index > 0 { // without cluster state, the host knows no placement
		list, err = Get(ctx, v, api.Explain, api.ExplainRequest{Guest: guest})
	}
	if err != nil {
		return err
	}
	return v.answerAsOf(s, "explanations", list, func() {
		if len(list) == 0 {
			v.Screen.Printf("no guests\n")
		}
		for _, e := range list {
			v.Screen.Printf("%s: %s\n", e.Guest, e.Text)
		}
	})
}

// showStreams shows the streams of a guest, or of all guests if guest is "".
func (v *Runner) showStreams(ctx context.Context, guest string) error {
	list, err := Get(ctx, v, api.ListStreams, api.StreamsRequest{Guest: guest})
	if refusal, ok := errors.AsType[*api.Refusal](err); ok && refusal.Code == "wrong-host" { // a witness
		return v.Answer("streams", nil, func() { v.Screen.Printf("streams: unknown: %s\n", refusal.Text) })
	} else if err != nil {
		return err
	}
	return v.Answer("streams", list, func() { output.PrintStreams(v.Screen, list) })
}

func (v *Runner) historyCommand() *cobra.Command {
	var after uint64
	var follow bool
	c := &cobra.Command{
		Use:   "history",
		Short: "list the site's recent requests and decisions",
		Args:  NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if follow {
				return v.followEvents(c.Context(), after)
			}
			list, err := Get(c.Context(), v, api.ListEvents, api.EventsRequest{After: after})
			if err != nil {
				return err
			}
			return v.Answer("events", list, func() {
				for _, e := range list {
					output.PrintEvent(v.Screen, e)
				}
			})
		},
	}
	c.Flags().Uint64Var(&after, "after", 0,
		"show only events after the one with this `number`; the site keeps the newest 512")
	c.Flags().BoolVar(&follow, "follow", false, "print new events until interrupted")
	c.AddCommand(v.auditCommand(), v.recordsCommand(), v.exportRecordsCommand(), v.noteCommand())
	return c
}

// followEvents polls for new events and prints them until ctx ends.
func (v *Runner) followEvents(ctx context.Context, after uint64) error {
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
			if err := v.Answer("event", e, func() { output.PrintEvent(v.Screen, e) }); err != nil {
				return err
			}
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return nil
		}
	}
}
