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
		Short: "list, upload, scrub and delete the images of guests' disks",
		Args:  cobra.ArbitraryArgs,
		RunE:  v.Family,
	}
	c.AddCommand(v.listDisksCommand(), Needs(api.DeleteDisk.Route, v.deleteDiskCommand()),
		Needs(api.ScrubReplica.Route, v.scrubCommand()))
	return c
}

func (v *Runner) listDisksCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "list [GUEST]",
		Short:             "list the guests' images on every server, the data that was set aside, and the uploads",
		Args:              AtMost("GUEST"),
		ValidArgsFunction: v.Complete(GuestNames),
		RunE: func(c *cobra.Command, args []string) error {
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				list, err := api.ListDisks.Call(ctx, b, api.ListDisksRequest{Guest: append(args, "")[0]})
				if err != nil {
					return err
				}
				err = v.Answer("disks", list, func() { output.PrintDisks(v.Screen, list) })
				if err != nil || len(args) > 0 {
					return err
				}
				images, err := api.ListImages.Call(ctx, b, api.ImagesRequest{})
				if err != nil || len(images) == 0 {
					return err
				}
				return v.Answer("images", images, func() { output.PrintImages(v.Screen, images) })
			})
		},
	}
}

func (v *Runner) deleteDiskCommand() *cobra.Command {
	dryRun, yes := false, false
	c := &cobra.Command{
		Use:   "delete HOST FILE | IMAGE",
		Short: "delete data that was given up, or an uploaded image (role ENGINEER)",
		Long: "FILE was set aside, or belonged to a removed guest. An unknown file that is in the way of a replica\n" +
			"is only set aside. An uploaded IMAGE is deleted on every server; disks created from it are kept.",
		Args:              AtMost("HOST", "FILE"),
		ValidArgsFunction: v.Complete(ServerNames),
		RunE: func(c *cobra.Command, args []string) error {
			switch len(args) {
			case 0:
				return Misuse("disk delete: name a HOST and its FILE, or an IMAGE; see `%sdisk list`", v.Prefix)
			case 1:
				return Submit(c.Context(), v, api.RemoveImage, api.ImageRequest{Image: args[0], DryRun: dryRun})
			}
			r := api.DeleteDiskRequest{Host: args[0], File: args[1], DryRun: dryRun}
			if !yes && !dryRun {
				if err := v.confirmDelete(c, r); err != nil {
					return err
				}
			}
			return Submit(c.Context(), v, api.DeleteDisk, r)
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show the file, but change nothing")
	return c
}

// confirmDelete shows what would be deleted, and asks the user to confirm.
func (v *Runner) confirmDelete(c *cobra.Command, r api.DeleteDiskRequest) error {
	r.DryRun = true
	return v.confirmByName(c, "Delete this data on host "+r.Host+" for good?", r.Host,
		func() error { return Submit(c.Context(), v, api.DeleteDisk, r) })
}

func (v *Runner) scrubCommand() *cobra.Command {
	repair := false
	c := &cobra.Command{
		Use:               "scrub GUEST",
		Short:             "compare a running guest's disks with their replica",
		Args:              AtMost("GUEST"),
		ValidArgsFunction: v.Complete(GuestNames),
		Long: "The replica stays in sync during the scrub. Blocks that the replica's host cannot read are rewritten.\n" +
			"Other differences are only reported, unless you pass --repair.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, AGuest); err != nil {
				return err
			}
			b, err := v.Open()
			if err != nil {
				return err
			}
			scrub := api.ScrubReplica
			if repair {
				scrub = api.RepairReplica
			}
			return Perform(c.Context(), v, b, scrub, api.GuestNameRequest{Guest: args[0]})
		},
	}
	c.Flags().BoolVar(&repair, "repair", false,
		"overwrite the replica's differing blocks with the running guest's data (role ENGINEER)")
	return c
}
