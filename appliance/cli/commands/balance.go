package commands

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

func (v *Runner) balanceCommand() *cobra.Command {
	var dryRun bool
	c := &cobra.Command{
		Use:   "balance",
		Short: "move guests to even out the load; --dry-run shows which, and why",
		Args:  NoArgs,
		Long: "It shows each server's health and load, and takes the steps that `automation` in the configuration\n" +
			"leaves to an operator (`advise`), one at a time. Each is an ordinary `guest move`, " +
			"or a `host drain` of a\n" +
			"server that is not needed. A guest moves at most once. After a move, the leader measures the load\n" +
			"again before it proposes another move for load, so repeat the command later.",
		RunE: func(c *cobra.Command, _ []string) error { return v.balance(c.Context(), dryRun) },
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, commonFlags["dry-run"])
	return c
}

// balance shows the leader's advice, and submits its proposals in the user's name, so that each passes the same checks
// as the user's own request. It gets new advice after each move, and stops at the first step that does not succeed.
func (v *Runner) balance(ctx context.Context, dryRun bool) error {
	var moved, shown []string
	for {
		a, err := Get(ctx, v, api.Advise, api.Nothing{})
		if err != nil {
			return err
		}
		err = v.Answer("advice", a, func() {
			for _, line := range a.Text {
				if !slices.Contains(shown, line) {
					v.Screen.Printf("%s\n", line)
				}
			}
			shown = append(shown, a.Text...)
		})
		i := slices.IndexFunc(a.Proposals, func(p plan.Proposal) bool { return !slices.Contains(moved, p.Guest) })
		switch {
		case err != nil || dryRun:
			return err
		case a.WithoutLeader:
			return api.Refusef("no-leader", "the leader does not answer, so no guest is moved: see `%sstatus`",
				v.Prefix)
		case i < 0:
			return nil
		}
		p := a.Proposals[i]
		reason := replicated.Clip(p.Reason)
		if p.Guest == "" {
			return Submit(ctx, v, api.Drain, api.HostRequest{Host: p.From, Reason: reason})
		}
		if err := Submit(ctx, v, api.Move, api.MoveRequest{Guest: p.Guest, To: p.To, Reason: reason}); err != nil {
			return err
		}
		moved = append(moved, p.Guest)
	}
}
