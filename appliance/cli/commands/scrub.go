package commands

import (
	"fmt"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
)

func (v *Runner) scrubCommand() *cobra.Command {
	repair := false
	c := &cobra.Command{
		Use:               "scrub GUEST",
		Short:             "compare a running guest's disks with their replica",
		Args:              AtMost("GUEST"),
		ValidArgsFunction: v.Complete(GuestNames),
		Long: "The replica stays in sync during the scrub, which goes on if you interrupt this command. Blocks that the\n" +
			"replica's host cannot read are rewritten. Other differences are only reported, unless you pass --repair.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, AGuest); err != nil {
				return err
			}
			b, err := v.Open()
			if err != nil {
				return err
			}
			scrub, last := api.ScrubReplica, api.ScrubLine{}
			if repair {
				scrub = api.RepairReplica
			}
			err = scrub.Call(c.Context(), b, api.GuestNameRequest{Guest: args[0]}, func(l api.ScrubLine) {
				if last = l; v.JSON {
					_ = v.Screen.Emit("disk", "progress", l) // the exit status reports the outcome
				} else if p := l.Progress; p.Activity != "" {
					v.ShowTransfer(string(p.Activity), l.Host, p.DoneBytes, p.TotalBytes)
				}
			})
			text := fmt.Sprintf("guest %s on host %s, replica on host %s: %v", args[0], last.Host, last.Replica,
				last.Progress.LastScrub)
			switch {
			case err != nil:
				return err
			case !last.Final:
				return fmt.Errorf("the scrub of guest %s has sent no result: see `%sguest list`", args[0], v.Prefix)
			case !last.Progress.LastScrub.Sound():
				return fmt.Errorf("%s: see `%salarm list`", text, v.Prefix)
			case !v.JSON:
				v.Screen.Printf("%s\n", text)
			}
			return nil
		},
	}
	c.Flags().BoolVar(&repair, "repair", false,
		"overwrite the replica's differing blocks with the running guest's data (role ENGINEER)")
	return c
}
