package commands

import (
	"context"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

func (v *Runner) diskCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "disk",
		Short: "inspect, scrub and restore the images of guests' disks",
		Args:  cobra.ArbitraryArgs,
		RunE:  v.Family,
	}
	c.AddCommand(v.listDisksCommand(), v.adoptDisksCommand(), v.setDisksAsideCommand(), v.deleteDiskCommand(),
		v.scrubCommand())
	return c
}

func (v *Runner) listDisksCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "list [GUEST]",
		Short:             "list the images on every server, and the data that was set aside",
		Args:              AtMost("GUEST"),
		ValidArgsFunction: v.Complete(GuestNames),
		RunE: func(c *cobra.Command, args []string) error {
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				list, err := api.ListDisks.Call(ctx, b, api.ListDisksRequest{Guest: append(args, "")[0]})
				if err != nil {
					return err
				}
				return v.Answer("disk", "disks", list, func() { output.PrintDisks(v.Screen, list) })
			})
		},
	}
}

func (v *Runner) adoptDisksCommand() *cobra.Command {
	var r api.DiskActionRequest
	c := &cobra.Command{
		Use:               "adopt GUEST HOST",
		Short:             "make the images on HOST a stopped guest's current disks (role ENGINEER)",
		Args:              AtMost("GUEST", "HOST"),
		ValidArgsFunction: v.Complete(GuestNames, ServerNames),
		Long: "Run this command after you have restored or repaired an image by hand. The guest loses every write\n" +
			"that the adopted images lack. All other images are set aside before they are replaced.",
		Example: "  bumpless disk adopt scada host-a --image scada-monday",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, AGuest, AServer); err != nil {
				return err
			}
			r.Guest, r.Host = args[0], args[1]
			b, err := v.Open()
			if err != nil {
				return err
			}
			return api.AdoptDisks.Call(c.Context(), b, r, func(l api.ImageLine) {
				switch {
				case v.JSON:
					_ = v.Screen.Emit("disk", "progress", l) // the exit status reports the outcome
				case l.Final:
					v.Screen.Printf("%s\n", l.Text)
				case !r.DryRun:
					v.ShowTransfer(l.Phase, l.Host, l.Bytes, l.Total)
				}
			})
		},
	}
	c.Flags().StringVar(&r.Image, "image", "", "first recreate a disk from this uploaded `IMAGE`")
	c.Flags().StringVar(&r.Disk, "disk", "", "the `PATH` of the disk that --image replaces, if the guest has several")
	c.Flags().StringVar(&r.File, "from", "", "first put back this `FILE`, which was set aside")
	c.Flags().StringVar(&r.Reason, "reason", "", "the reason, for the event")
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "check the images, but change nothing")
	return c
}

func (v *Runner) setDisksAsideCommand() *cobra.Command {
	dryRun := false
	c := &cobra.Command{
		Use:               "set-aside GUEST HOST",
		Short:             "rename the unmarked files that keep HOST from receiving a guest's disks (role ENGINEER)",
		Args:              AtMost("GUEST", "HOST"),
		ValidArgsFunction: v.Complete(GuestNames, ServerNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, AGuest, AServer); err != nil {
				return err
			}
			r := api.DiskActionRequest{Guest: args[0], Host: args[1], DryRun: dryRun}
			return Submit(c.Context(), v, "disk", api.SetDisksAside, r)
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show the files, but change nothing")
	return c
}

func (v *Runner) deleteDiskCommand() *cobra.Command {
	dryRun, yes := false, false
	c := &cobra.Command{
		Use:               "delete HOST FILE",
		Short:             "delete a file that was set aside, or an image of a removed guest (role ENGINEER)",
		Args:              AtMost("HOST", "FILE"),
		ValidArgsFunction: v.Complete(ServerNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, AServer); err != nil {
				return err
			}
			if len(args) < 2 {
				return Misuse("disk delete: FILE is missing; see `%sdisk list`", v.Prefix)
			}
			r := api.DiskActionRequest{Host: args[0], File: args[1], DryRun: dryRun}
			if !yes && !dryRun {
				if err := v.confirmDelete(c.Context(), r); err != nil {
					return err
				}
			}
			return Submit(c.Context(), v, "disk", api.DeleteDisk, r)
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show the file, but change nothing")
	return c
}

// confirmDelete shows what would be deleted and asks the user to confirm. It fails if the session is not interactive.
func (v *Runner) confirmDelete(ctx context.Context, r api.DiskActionRequest) error {
	if v.Ask == nil || v.JSON {
		return Misuse("disk delete needs confirmation: pass --yes to delete %s on host %s for good", r.File, r.Host)
	}
	r.DryRun = true
	return v.confirmByName(ctx, "disk delete", "Delete this data on host "+r.Host+" for good?", r.Host,
		func(ctx context.Context, b api.Conn) (api.Accepted, error) { return api.DeleteDisk.Call(ctx, b, r) })
}
