package commands

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

// RequestFlags holds the flags that are common to commands that change the site.
type RequestFlags struct {
	Reason         string
	DryRun, noWait bool
}

// Add declares the flags on c. If follows is true, the command prints progress and also gets --no-wait.
func (o *RequestFlags) Add(c *cobra.Command, follows bool) {
	c.Flags().StringVar(&o.Reason, "reason", "", commonFlags["reason"])
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, commonFlags["dry-run"])
	if follows {
		c.Flags().BoolVar(&o.noWait, "no-wait", false, "return as soon as the request is accepted")
	}
}

func (v *Runner) moveCommand() *cobra.Command {
	var o RequestFlags
	var force bool
	c := &cobra.Command{
		Use:               "move GUEST HOST",
		Short:             "move a guest to a host within its downtime budget",
		Args:              AtMost("GUEST", "HOST"),
		ValidArgsFunction: v.Complete(GuestNames, ServerNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, AGuest, AServer); err != nil {
				return err
			}
			r := api.MoveRequest{Guest: args[0], To: args[1], Reason: o.Reason, Force: force, DryRun: o.DryRun}
			return SubmitAndWatch(c.Context(), v, o, api.Move, r)
		},
	}
	o.Add(c, true)
	c.Flags().BoolVar(&force, "force", false, "move"+forceUsage)
	return Needs(api.Move.Route, c)
}

func (v *Runner) drainCommand() *cobra.Command {
	var o RequestFlags
	var force, prepare bool
	c := &cobra.Command{
		Use:   "drain HOST",
		Short: "take a host out of service and move its guests away",
		Long: "With --prepare, the host stays in service and no guest moves. Other servers keep a standby of each guest,\n" +
			"so that the later drain has almost nothing to copy. `operation cancel HOST` withdraws the preparation.",
		Args:              AtMost("HOST"),
		ValidArgsFunction: v.Complete(hostNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, Argument{"HOST", hostNames}); err != nil {
				return err
			}
			if force && prepare {
				return Misuse("host drain: --prepare interrupts no guest, so it takes no --force")
			}
			r := api.HostRequest{Host: args[0], Reason: o.Reason, Force: force, DryRun: o.DryRun}
			if prepare {
				return SubmitAndWatch(c.Context(), v, o, api.PrepareDrain, r)
			}
			return SubmitAndWatch(c.Context(), v, o, api.Drain, r)
		},
	}
	o.Add(c, true)
	c.Flags().BoolVar(&force, "force", false,
		"drain even if a guest's partner is not able to trip, or no quorum stays in service (role ENGINEER)")
	c.Flags().BoolVar(&prepare, "prepare", false, "only copy the guests' memory to other servers, and keep it current")
	return Needs(api.Drain.Route, c)
}

// SubmitAndWatch sends a request and prints the response. If the request has begun an operation, it then prints the
// progress until the operation ends.
func SubmitAndWatch[In any](
	ctx context.Context, v *Runner, o RequestFlags, e api.Endpoint[In, api.Accepted], r In,
) error {
	b, err := v.Open()
	if err != nil {
		return err
	}
	sendCtx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	a, err := e.Call(sendCtx, b, r)
	if err != nil {
		return err
	}
	err = v.ShowAccepted(a)
	if err == nil && o.DryRun && a.Remaining > 0 {
		return &Ended{Refused} // the drain or its preparation would not finish
	}
	if err != nil || o.DryRun || o.noWait || a.Operation == "" {
		return err
	}
	return v.watch(ctx, b, a.Operation)
}

// Submit sends a request that has no progress to follow, and shows the response.
func Submit[In any](ctx context.Context, v *Runner, e api.Endpoint[In, api.Accepted], r In) error {
	return SubmitAndWatch(ctx, v, RequestFlags{}, e, r)
}

// ShowAccepted prints the response to a request.
func (v *Runner) ShowAccepted(a api.Accepted) error {
	return v.Answer("accepted", a, func() {
		v.Screen.Printf("%s\n", a.Text)
		for _, line := range a.Plan {
			v.Screen.Printf("  %s\n", line)
		}
	})
}

// Argument describes a positional argument and how to list its possible values.
type Argument struct {
	name  string
	names func(api.Status) []string
}

// AGuest and AServer are the arguments GUEST and HOST, which many commands take.
var AGuest, AServer = Argument{"GUEST", GuestNames}, Argument{"HOST", ServerNames}

// RequireArgs returns a usage error if a required argument is missing. The error lists the possible values if the
// daemon is reachable.
func (v *Runner) RequireArgs(c *cobra.Command, args []string, all ...Argument) error {
	for i, w := range all {
		if i < len(args) && args[i] != "" {
			continue
		}
		text := fmt.Sprintf("%s: %s is missing; run `%s%s`", path(c), w.name, v.Prefix, usage(c))
		if b, err := v.Open(); err == nil && w.names != nil {
			if s, err := v.Status(c.Context(), b); err == nil {
				text += fmt.Sprintf(", %s is one of: %s", w.name,
					cmp.Or(strings.Join(w.names(s), ", "), "none is known"))
			}
		}
		return &api.UsageError{Text: text}
	}
	return nil
}

// GuestNames returns the names of the site's guests.
func GuestNames(s api.Status) (list []string) {
	for _, g := range s.Guests {
		list = append(list, g.Name)
	}
	return list
}

func hostNames(s api.Status) (list []string) {
	for _, h := range s.Hosts {
		list = append(list, h.Name)
	}
	return list
}

// ServerNames returns the names of the hosts that can run guests.
func ServerNames(s api.Status) (list []string) {
	for _, h := range s.Hosts {
		if h.Role == replicated.Server {
			list = append(list, h.Name)
		}
	}
	return list
}

// confirmByName calls dryRun, asks the question, and returns nil if the user answers with name. Without a terminal, it
// returns a usage error that names the flag --yes.
func (v *Runner) confirmByName(c *cobra.Command, question, name string, dryRun func() error) error {
	if v.Ask == nil || v.JSON {
		return Misuse("%s needs confirmation. %s Then pass --yes", path(c), question)
	}
	if err := dryRun(); err != nil {
		return err
	}
	answer, err := v.Ask(c.Context(), question+" Type its name: ")
	if err == nil && answer != name {
		return Misuse("%s: nothing was done: %q is not %s", path(c), answer, name)
	}
	return err
}
