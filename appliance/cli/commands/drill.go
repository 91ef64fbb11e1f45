package commands

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
	"bumpless/ha/replicated"
)

func (v *Runner) drillCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "drill",
		Short: "test the running site by injecting a fault, and keep a signed record",
		Args:  cobra.ArbitraryArgs,
		RunE:  v.Family,
		Long: "A drill is refused unless the site is fully redundant and each guest's partner is able to trip.\n" +
			"`--dry-run` shows the steps and the limits. Drills that stop guests need the role ENGINEER.\n" +
			"\nOn the command line, `history verify --ca FILE --html PAGE FILE..` checks exported records offline.",
	}
	for _, k := range api.DrillKinds {
		c.AddCommand(v.drillKind(k))
	}
	c.AddCommand(v.approveCommand())
	return c
}

// approveCommand returns `drill approve`, for sites that require a second user to approve each drill.
func (v *Runner) approveCommand() *cobra.Command {
	var o RequestFlags
	var r api.ApproveRequest
	c := &cobra.Command{
		Use:   "approve ID",
		Short: "approve another user's drill (required if drill_approval_s is set)",
		Args:  AtMost("ID"),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return Misuse("drill approve: ID is missing; `%sdrill` prints it for the requester, "+
				"and `%sstatus` shows it on the same host", v.Prefix, v.Prefix)
		}
		r.ID, r.DryRun = args[0], o.DryRun
		return v.Send(c.Context(), "drill", o,
			func(ctx context.Context, b api.Conn) (api.Accepted, api.ProgressRequest, error) {
				a, err := api.ApproveDrill.Call(ctx, b, r)
				return a, api.ProgressRequest{}, err
			})
	}
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "show which drill would start, but do not approve it")
	return c
}

func (v *Runner) drillKind(k api.DrillKind) *cobra.Command {
	r := api.DrillRequest{Kind: k.Name}
	target, names := "HOST", ServerNames
	if k.OfGuest {
		target, names = "GUEST", GuestNames
	}
	c := &cobra.Command{Use: k.Name + " " + target, Short: k.Summary, ValidArgsFunction: v.Complete(names)}
	c.Args = AtMost(target)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := v.RequireArgs(c, args, Argument{target, names}); err != nil {
			return err
		}
		r.Target = args[0]
		return v.drill(c.Context(), r)
	}
	c.Flags().StringVar(&r.Reason, "reason", "",
		fmt.Sprintf("reason for the audit record: a `text` of at most %d bytes", replicated.MaxText))
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "show the steps and the limits, but change nothing")
	c.Flags().BoolVar(&r.Force, "force", false, "run the drill"+forceUsage)
	return c
}

// drill starts a drill and prints its progress. The drill continues if the command is interrupted.
func (v *Runner) drill(ctx context.Context, r api.DrillRequest) error {
	b, err := v.Open()
	if err != nil {
		return err
	}
	began := v.Screen.Now()
	var last api.DrillLine
	var printErr error
	err = r.Endpoint().Call(ctx, b, r, func(l api.DrillLine) {
		last = l
		if v.JSON {
			printErr = errors.Join(printErr, v.Screen.Emit("drill", "progress", l))
			return
		}
		v.Screen.Printf("%7.1f s  %s\n", v.Screen.Now().Sub(began).Seconds(), l.Text)
	})
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("stopped following; the drill continues, see `%shistory records`", v.Prefix)
	case err != nil || printErr != nil:
		return errors.Join(err, printErr)
	}
	if last.Record != "" && !v.JSON {
		v.Screen.Printf("           record %s: `%shistory records %s`\n", last.Record, v.Prefix, last.Record)
	}
	if last.Outcome != string(audit.Passed) && last.Outcome != "planned" {
		return &Ended{Failed}
	}
	return nil
}
