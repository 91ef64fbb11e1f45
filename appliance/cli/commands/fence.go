package commands

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

func (v *Runner) fenceCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "fence",
		Short: "read each host's fence device: its power state, and whether it is usable",
		Args:  NoArgs,
		Long: "A fence device (a BMC or a power strip) proves that an unreachable host is off. Its guests then\n" +
			"fail over immediately, without the failover delay. The host that answers this command reads\nthe devices.",
		RunE: func(c *cobra.Command, _ []string) error {
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				list, err := api.ListFences.Call(ctx, b, api.Nothing{})
				if err != nil {
					return err
				}
				return v.Answer("fence", "fences", list, func() { output.PrintFences(v.Screen, list) })
			})
		},
	}
	c.Flags().Bool("status", true, "read every device (currently the only action)")
	return c
}

func (v *Runner) confirmOffCommand() *cobra.Command {
	var o RequestFlags
	var yes bool
	c := &cobra.Command{
		Use:   "confirm-off HOST",
		Short: "confirm that an unreachable host is powered off, so that its guests fail over",
		Args:  AtMost("HOST"),
		Long: "Use it for guests that keep running on an isolated host, if no fence device can prove " +
			"that the\nhost is off. Check the host on site first: if it is still running, " +
			"its guests can run twice.\nRefused while any host reaches the host or receives its guests' frames.\n" +
			"Needs the role ENGINEER.",
		ValidArgsFunction: v.Complete(ServerNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, AServer); err != nil {
				return err
			}
			r := api.HostRequest{Host: args[0], Reason: o.Reason, DryRun: o.DryRun}
			if !o.DryRun && !yes {
				if err := v.confirm(c.Context(), r); err != nil {
					return err
				}
			}
			return Submit(c.Context(), v, "confirm-off", api.ConfirmOff, r)
		},
	}
	o.Add(c, false)
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation; you have checked that the host is off")
	return c
}

// confirm shows what confirm-off would do and asks the user to confirm. It fails if the session is not interactive.
func (v *Runner) confirm(ctx context.Context, r api.HostRequest) error {
	if v.Ask == nil || v.JSON {
		return Misuse("confirm-off needs confirmation: pass --yes once you have seen that host %s is off", r.Host)
	}
	r.DryRun = true
	question := fmt.Sprintf("If the host is still running, these guests will run twice. "+
		"Have you seen that host %s is off?", r.Host)
	return v.confirmByName(ctx, "confirm-off", question, r.Host,
		func(ctx context.Context, b api.Conn) (api.Accepted, error) {
			return api.ConfirmOff.Call(ctx, b, r)
		})
}
