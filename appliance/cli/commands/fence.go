package commands

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

func (v *Verbs) fenceCommand() *cobra.Command {
	c := &cobra.Command{Use: "fence", Short: "the fence devices, read now: whether each can be used, and the power of its host", Args: NothingMore,
		Long: "A fence device (a BMC, a power strip) tells the other hosts that a silent one is off, so that\nits guests are started elsewhere at once and not after the waiting period. It is read from\nthe host that answers.",
		RunE: func(c *cobra.Command, _ []string) error {
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				list, err := api.ListFences.Call(ctx, b, api.Nothing{})
				if err != nil {
					return err
				}
				return v.Answer("fence", "fences", list, func() { output.PrintFences(v.Screen, list) })
			})
		}}
	c.Flags().Bool("status", true, "read every device; there is nothing else to do so far")
	return c
}

func (v *Verbs) confirmOffCommand() *cobra.Command {
	var o OrderFlags
	var yes bool
	c := &cobra.Command{Use: "confirm-off HOST", Short: "say that a silent host is switched off or unplugged: its guests are started elsewhere", Args: AtMost("HOST"),
		Long:              "Needed where no fence device can tell, for guests that run on when their host is isolated.\nGo and look first: if the host runs, its guests run twice. Role ENGINEER.",
		ValidArgsFunction: v.Complete(ServerNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.Need(c, args, AServer); err != nil {
				return err
			}
			r := api.HostRequest{Host: args[0], Reason: o.Reason, DryRun: o.DryRun}
			if !o.DryRun && !yes {
				if err := v.confirm(c.Context(), r); err != nil {
					return err
				}
			}
			return v.Order(c.Context(), "confirm-off", o, func(ctx context.Context, b api.Conn) (api.Accepted, api.ProgressRequest, error) {
				a, err := api.ConfirmOff.Call(ctx, b, r)
				return a, api.ProgressRequest{}, err
			})
		}}
	o.Add(c, false)
	c.Flags().BoolVar(&yes, "yes", false, "do not ask back: the host has been looked at, and is off")
	return c
}

// confirm asks back, with what would happen, where somebody can answer.
func (v *Verbs) confirm(ctx context.Context, r api.HostRequest) error {
	if v.Ask == nil || v.JSON {
		return Misuse("confirm-off cannot ask back here: say --yes once you have seen that host %s is off", r.Host)
	}
	r.DryRun = true
	question := fmt.Sprintf("If it runs, these guests run twice. Have you seen that host %s is off?", r.Host)
	return v.askBack(ctx, "confirm-off", question, r.Host, func(ctx context.Context, b api.Conn) (api.Accepted, error) {
		return api.ConfirmOff.Call(ctx, b, r)
	})
}
