package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
	"bumpless/ha/replicated"
)

// RequestFlags holds the flags that are common to commands that change the site.
type RequestFlags struct {
	Reason         string
	DryRun, noWait bool
}

// Add declares the flags on c. If follows is true, the command prints progress and also gets --no-wait.
func (o *RequestFlags) Add(c *cobra.Command, follows bool) {
	c.Flags().StringVar(&o.Reason, "reason", "",
		fmt.Sprintf("reason for the event list: a `text` of at most %d bytes", replicated.MaxText))
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "show what would happen, but change nothing")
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
			return v.Send(c.Context(), "move", o,
				func(ctx context.Context, b api.Conn) (api.Accepted, api.ProgressRequest, error) {
					a, err := api.Move.Call(ctx, b, r)
					return a, api.ProgressRequest{Move: a.Move}, err
				})
		},
	}
	o.Add(c, true)
	c.Flags().BoolVar(&force, "force", false, "move"+forceUsage)
	return c
}

func (v *Runner) drainCommand() *cobra.Command {
	var o RequestFlags
	var force, prepare bool
	c := &cobra.Command{
		Use:   "drain HOST",
		Short: "take a host out of service and move its guests away",
		Long: "With --prepare, the host stays in service and no guest moves. Other servers keep a standby of each guest,\n" +
			"so that the later drain has almost nothing to copy. `cancel HOST` withdraws the preparation.",
		Args:              AtMost("HOST"),
		ValidArgsFunction: v.Complete(hostNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, Argument{"HOST", hostNames}); err != nil {
				return err
			}
			if force && prepare {
				return Misuse("drain: --prepare interrupts no guest, so it takes no --force")
			}
			r := api.HostRequest{Host: args[0], Reason: o.Reason, Force: force, DryRun: o.DryRun}
			return v.Send(c.Context(), "drain", o,
				func(ctx context.Context, b api.Conn) (api.Accepted, api.ProgressRequest, error) {
					endpoint := api.Drain
					if prepare {
						endpoint = api.PrepareDrain
					}
					a, err := endpoint.Call(ctx, b, r)
					return a, api.ProgressRequest{Host: r.Host, Prepare: prepare}, err
				})
		},
	}
	o.Add(c, true)
	c.Flags().BoolVar(&force, "force", false,
		"drain even if a guest's partner is not able to trip, or no quorum stays in service (role ENGINEER)")
	c.Flags().BoolVar(&prepare, "prepare", false, "only copy the guests' memory to other servers, and keep it current")
	return c
}

func (v *Runner) resumeCommand() *cobra.Command {
	var o RequestFlags
	c := &cobra.Command{
		Use:               "resume HOST",
		Short:             "return a host to service",
		Args:              AtMost("HOST"),
		ValidArgsFunction: v.Complete(hostNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, Argument{"HOST", hostNames}); err != nil {
				return err
			}
			r := api.HostRequest{Host: args[0], Reason: o.Reason, DryRun: o.DryRun}
			return v.Send(c.Context(), "resume", o,
				func(ctx context.Context, b api.Conn) (api.Accepted, api.ProgressRequest, error) {
					a, err := api.Resume.Call(ctx, b, r)
					return a, api.ProgressRequest{}, err
				})
		},
	}
	o.Add(c, false)
	return c
}

func (v *Runner) cancelCommand() *cobra.Command {
	var o RequestFlags
	names := func(s api.Status) []string { return append(GuestNames(s), ServerNames(s)...) }
	c := &cobra.Command{
		Use:   "cancel GUEST|HOST",
		Short: "cancel the move of a guest or the drain of a host",
		Long: "A cancelled move leaves the guest running on its host. Once the guest has been stopped for the\n" +
			"switchover, it is too late, and the move runs to its end. A cancelled drain returns the host to service.\n" +
			"`cancel HOST` also withdraws `drain --prepare`.",
		Args:              AtMost("GUEST|HOST"),
		ValidArgsFunction: v.Complete(names),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, Argument{"GUEST|HOST", names}); err != nil {
				return err
			}
			r := api.CancelRequest{Name: args[0], Reason: o.Reason, DryRun: o.DryRun}
			return Submit(c.Context(), v, "cancel", api.Cancel, r)
		},
	}
	o.Add(c, false)
	return c
}

func (v *Runner) resetEstimatesCommand() *cobra.Command {
	var o RequestFlags
	c := &cobra.Command{
		Use:   "reset-estimates GUEST",
		Short: "forget the slow moves of a guest",
		Long: "The stop, the resume latency and the cost of a move are estimated from the guest's last moves. After\n" +
			"slow moves, the estimate can exceed the budget, so that every move is refused. Remove the cause, and\n" +
			"then reset the estimates on all hosts with this command. The records of the moves are kept.",
		Args:              AtMost("GUEST"),
		ValidArgsFunction: v.Complete(GuestNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, Argument{"GUEST", GuestNames}); err != nil {
				return err
			}
			r := api.ResetEstimatesRequest{Guest: args[0], Reason: o.Reason, DryRun: o.DryRun}
			return Submit(c.Context(), v, "reset-estimates", api.ResetEstimates, r)
		},
	}
	o.Add(c, false)
	return c
}

// Send sends a request by calling send, and prints the response. If send returns a non-zero ProgressRequest, Send then
// prints the progress until the operation ends.
func (v *Runner) Send(
	ctx context.Context, command string, o RequestFlags,
	send func(context.Context, api.Conn) (api.Accepted, api.ProgressRequest, error),
) error {
	b, err := v.Open()
	if err != nil {
		return err
	}
	sendCtx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	a, follow, err := send(sendCtx, b)
	if err != nil {
		return err
	}
	err = v.ShowAccepted(command, a)
	if err == nil && o.DryRun && a.Remaining > 0 {
		return &Ended{Refused} // the drain or its preparation would not finish
	}
	if err != nil || o.DryRun || o.noWait || follow == (api.ProgressRequest{}) {
		return err
	}
	return v.follow(ctx, b, command, follow)
}

// Submit sends a request that has no progress to follow, and shows the response.
func Submit[In any](ctx context.Context, v *Runner, command string, e api.Endpoint[In, api.Accepted], r In) error {
	return v.Send(ctx, command, RequestFlags{},
		func(ctx context.Context, b api.Conn) (api.Accepted, api.ProgressRequest, error) {
			a, err := e.Call(ctx, b, r)
			return a, api.ProgressRequest{}, err
		})
}

// ShowAccepted prints the response to a request.
func (v *Runner) ShowAccepted(command string, a api.Accepted) error {
	return v.Answer(command, "accepted", a, func() {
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
		text := fmt.Sprintf("%s: %s is missing; run `%s%s`", c.Name(), w.name, v.Prefix, usage(c))
		if b, err := v.Open(); err == nil {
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

// follow prints the progress of a move or drain until it ends. The operation continues if the command is interrupted.
func (v *Runner) follow(ctx context.Context, b api.Conn, command string, r api.ProgressRequest) error {
	budgets := map[string]int{}
	f := output.NewFollower(v.Screen, v.JSON, command, budgets)
	if s, err := v.Status(ctx, b); err == nil {
		for _, g := range s.Guests {
			budgets[g.Name] = g.BudgetMs
		}
	}
	var printErr error
	err := api.WatchProgress.Call(ctx, b, r, func(p api.Progress) { printErr = errors.Join(printErr, f.Update(p)) })
	v.Screen.EndLive()
	if ctx.Err() != nil {
		return errors.New(v.interruptedText(r))
	}
	if err = errors.Join(err, printErr); err != nil {
		return fmt.Errorf("the request is still being carried out, but its progress is unavailable (see "+
			"`%shistory`): %w", v.Prefix, err)
	}
	outcome, err := f.End()
	switch {
	case err != nil:
		return err
	case outcome == "moved", outcome == "maintenance", outcome == api.PhasePrepared:
		return nil
	case outcome == "refused":
		return &Ended{Refused}
	}
	return &Ended{Failed}
}

// interruptedText returns the message for a user who interrupts the command: the operation itself continues.
func (v *Runner) interruptedText(r api.ProgressRequest) string {
	text := fmt.Sprintf("stopped following; the request is still being carried out, see `%shistory`", v.Prefix)
	if r.Prepare {
		return text + fmt.Sprintf("; `%scancel %s` withdraws the preparation", v.Prefix, r.Host)
	}
	if r.Host != "" {
		return text + fmt.Sprintf("; `%scancel %s` cancels the drain", v.Prefix, r.Host)
	}
	return text + fmt.Sprintf("; `%scancel GUEST` cancels the move", v.Prefix)
}

// confirmByName prints the result of dryRun and asks the user to confirm by typing name. It returns nil if the user
// does.
func (v *Runner) confirmByName(
	ctx context.Context, command, question, name string, dryRun func(context.Context, api.Conn) (api.Accepted, error),
) error {
	err := v.Call(ctx, func(ctx context.Context, b api.Conn) error {
		a, err := dryRun(ctx, b)
		if err == nil {
			v.Screen.Printf("%s\n", a.Text)
		}
		return err
	})
	if err != nil {
		return err
	}
	answer, err := v.Ask(ctx, question+" Type its name: ")
	if err != nil {
		return err
	}
	if answer != name {
		return Misuse("%s: nothing was done: %q is not %s", command, answer, name)
	}
	return nil
}
