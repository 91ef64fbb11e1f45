package commands

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
)

// snapshotCommands returns the commands that take, list, restore and remove snapshots of a guest's disks.
func (v *Runner) snapshotCommands() []*cobra.Command {
	take := v.snapshotCommand(api.TakeSnapshot, "snapshot GUEST [NAME]",
		"take a snapshot of a guest's disks, even while it runs")
	take.Long = "A snapshot of local disks is a copy of their data, on the guest's server and beside its replica.\n" +
		"A guest with only shared disks needs `format: qcow2`. If the guest has `agent: true`, its file systems are\n" +
		"frozen briefly, for no longer than its downtime budget. The output states whether they were frozen.\n" +
		"The default NAME is the current time."
	restore := v.snapshotCommand(api.RestoreSnapshot, "restore GUEST NAME",
		"revert a stopped guest's disks to a snapshot (role ENGINEER)")
	restore.Long = "Everything written since the snapshot is lost. Take another snapshot first if you may need it.\n" +
		"UEFI variables and the TPM state are not reverted."
	remove := v.snapshotCommand(api.RemoveSnapshot, "remove-snapshot GUEST NAME",
		"remove a snapshot and free its disk space (role ENGINEER)")
	return []*cobra.Command{take, v.listSnapshotsCommand(), restore, remove}
}

func (v *Runner) snapshotCommand(
	change api.Endpoint[api.SnapshotRequest, api.SnapshotDone], use, short string,
) *cobra.Command {
	dryRun, force := false, false
	c := &cobra.Command{
		Use:               use,
		Short:             short,
		Args:              AtMost("GUEST", "NAME"),
		ValidArgsFunction: v.Complete(GuestNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, AGuest); err != nil {
				return err
			}
			r := api.SnapshotRequest{Guest: args[0], Force: force, DryRun: dryRun}
			switch {
			case len(args) > 1:
				r.Name = args[1]
			case change != api.TakeSnapshot:
				return Misuse("%s: NAME is missing; see `%sguest snapshots %s`", c.Name(), v.Prefix, args[0])
			default:
				r.Name = api.DefaultSnapshotName(v.Screen.Now())
			}
			b, err := v.Open()
			if err != nil {
				return err
			}
			call := func(e api.Endpoint[api.SnapshotRequest, api.SnapshotDone]) (api.SnapshotDone, error) {
				ctx, cancel := context.WithTimeout(c.Context(), CallTimeout)
				defer cancel()
				return e.Call(ctx, b, r)
			}
			done, err := call(change)
			for ; err == nil && done.Pending; done, err = call(api.AwaitSnapshot) {
				if !v.JSON {
					v.Screen.Live("snapshot", done.Text)
				}
			}
			v.Screen.EndLive()
			if err != nil {
				return err
			}
			return v.Answer("guest", "snapshot", done, func() { v.Screen.Printf("%s\n", done.Text) })
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "check the request, but change nothing")
	if change == api.TakeSnapshot {
		c.Flags().BoolVar(&force, "force", false, "take it"+forceUsage)
	}
	return c
}

func (v *Runner) listSnapshotsCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "snapshots GUEST",
		Short:             "list the snapshots of a guest's disks",
		Args:              AtMost("GUEST"),
		ValidArgsFunction: v.Complete(GuestNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, AGuest); err != nil {
				return err
			}
			b, err := v.Open()
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), CallTimeout)
			defer cancel()
			list, err := api.ListSnapshots.Call(ctx, b, api.GuestNameRequest{Guest: args[0]})
			if err != nil {
				return err
			}
			return v.Answer("guest", "snapshots", list, func() {
				if len(list) == 0 {
					v.Screen.Printf("guest %s has no snapshot: `%sguest snapshot %s` takes one\n", args[0], v.Prefix,
						args[0])
				}
				for _, s := range list {
					v.Screen.Printf("%s  %s%s\n", time.UnixMilli(s.AtMs).Format(time.DateTime), s.Name, lacks(s))
				}
			})
		},
	}
}

func lacks(s api.Snapshot) string {
	if len(s.Missing) == 0 {
		return ""
	}
	return "  (cannot be restored: missing on " + strings.Join(s.Missing, " and ") + ")"
}
