package commands

import (
	"context"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
)

func (v *Verbs) guestCommand() *cobra.Command {
	c := &cobra.Command{Use: "guest", Short: "show, resize or remove a guest; snapshots of its disks", Args: cobra.ArbitraryArgs, RunE: v.Family}
	list := v.guestsCommand()
	list.Use, list.Short = "list", "the guests, as `"+v.Prefix+"guests`"
	c.AddCommand(list, v.exportGuestCommand(), v.resizeGuestCommand(), v.removeGuestCommand(), v.useReplicaCommand())
	c.AddCommand(v.snapshotCommands()...)
	return c
}

func (v *Verbs) exportGuestCommand() *cobra.Command {
	return &cobra.Command{Use: "export GUEST", Short: "print a guest's definition", Args: AtMost("GUEST"), ValidArgsFunction: v.Complete(GuestNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.Need(c, args, AGuest); err != nil {
				return err
			}
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				d, err := api.GetDefinition.Call(ctx, b, api.GuestNameRequest{Guest: args[0]})
				if err != nil {
					return err
				}
				return v.Answer("guest", "definition", d, func() { v.Screen.Print(d.Text) })
			})
		}}
}

func (v *Verbs) removeGuestCommand() *cobra.Command {
	var o OrderFlags
	c := &cobra.Command{Use: "remove GUEST", Short: "take a stopped guest out of the site; its disks stay", Args: AtMost("GUEST"), ValidArgsFunction: v.Complete(GuestNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.Need(c, args, AGuest); err != nil {
				return err
			}
			return Submit(c.Context(), v, "guest", api.RemoveGuest, api.GuestActionRequest{Guest: args[0], DryRun: o.DryRun})
		}}
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "say what would happen, and do nothing")
	return c
}

func (v *Verbs) useReplicaCommand() *cobra.Command {
	var o OrderFlags
	c := &cobra.Command{Use: "use-replica GUEST", Short: "start a guest, whose host is lost, with the old copy of its disks", Args: AtMost("GUEST"), ValidArgsFunction: v.Complete(GuestNames),
		Long: "What the guest wrote since that copy was in sync is given up. `bumpless explain GUEST` says\nhow old it is. It needs the role ENGINEER.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.Need(c, args, AGuest); err != nil {
				return err
			}
			return Submit(c.Context(), v, "guest", api.UseReplica, api.GuestActionRequest{Guest: args[0], DryRun: o.DryRun})
		}}
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "say how old the copy is, and do nothing")
	return c
}

func (v *Verbs) resizeGuestCommand() *cobra.Command {
	var o OrderFlags
	var size api.GuestSize
	c := &cobra.Command{Use: "resize GUEST", Short: "change a guest's memory, vCPUs or local disks, from its next start on", Args: AtMost("GUEST"), ValidArgsFunction: v.Complete(GuestNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.Need(c, args, AGuest); err != nil {
				return err
			}
			if size.MemoryMiB == 0 && size.VCPUs == 0 && len(size.DisksMiB) == 0 {
				return Misuse("guest resize: say a size above 0, by --memory-mib, --vcpus or --disk-mib")
			}
			return Submit(c.Context(), v, "guest", api.ResizeGuest, api.ResizeRequest{Guest: args[0], Size: size, DryRun: o.DryRun})
		}}
	c.Flags().IntVar(&size.MemoryMiB, "memory-mib", 0, "its memory, in `MiB`")
	c.Flags().IntVar(&size.VCPUs, "vcpus", 0, "`number` of its vCPUs")
	c.Flags().StringToIntVar(&size.DisksMiB, "disk-mib", nil, "a local disk, and the size that it grows to: `PATH=MiB`")
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "say whether it could be done, and do nothing")
	return c
}
