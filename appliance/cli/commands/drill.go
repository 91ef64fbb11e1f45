package commands

import (
	"fmt"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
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
		b, err := v.Open()
		if err != nil {
			return err
		}
		return Perform(c.Context(), v, b, r.Endpoint(), r)
	}
	c.Flags().StringVar(&r.Reason, "reason", "",
		fmt.Sprintf("reason for the signed record: a `text` of at most %d bytes", replicated.MaxText))
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "show the steps and the limits, but change nothing")
	c.Flags().BoolVar(&r.Force, "force", false, "run the drill"+forceUsage)
	return Needs(r.Endpoint().Route, c)
}
