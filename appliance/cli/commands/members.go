package commands

import (
	"github.com/spf13/cobra"

	"bumpless/appliance/api"
)

// initCommand returns `init`, which bootstraps or recovers the cluster.
func (v *Runner) initCommand() *cobra.Command {
	var o RequestFlags
	var r api.InitRequest
	recovery := false
	c := &cobra.Command{
		Use:   "init",
		Short: "bootstrap the cluster on this host; needed once for a new site",
		Args:  NoArgs,
		Long: `Start the daemon on all hosts first, then run this command on one of them. The other hosts
join automatically. It is refused if another host already has the site's Raft log, runs guests,
or does not answer.`,
		RunE: func(c *cobra.Command, _ []string) error {
			r.DryRun = o.DryRun
			e := api.Init
			if recovery {
				e = api.Recover
			}
			return Submit(c.Context(), v, "init", e, r)
		},
	}
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "check the request, but change nothing")
	c.Flags().StringSliceVar(&r.Absent, "absent", nil,
		"a `host` that does not answer and that you know is new or powered off; can be repeated")
	c.Flags().BoolVar(&recovery, "recover", false,
		"continue from this host's Raft log after most hosts have permanently lost theirs (role ENGINEER)")
	return c
}

// hostCommand returns `host`, which changes the membership of the cluster.
func (v *Runner) hostCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "host",
		Short: "add, remove or replace a host of the site",
		Args:  cobra.ArbitraryArgs,
		RunE:  v.Family,
	}
	c.AddCommand(
		v.memberCommand("add", api.AddHost, "let a host join the cluster, for the first time or again",
			"The configuration must already list the host. Give the host a certificate (`bumpless pki host`),\n"+
				"run `bumpless setup` on it, and then start its daemon."),
		v.memberCommand("remove", api.RemoveHost, "remove a host from the cluster until it is added again",
			"Drain the host first. Also remove a witness that will be away for a long repair.\n"+
				"The host's certificate is revoked, so the host needs a new certificate to join again."),
		v.memberCommand("replace", api.ReplaceHost, "retire a host's machine, so that a new machine can take its name",
			"Switch the old machine off first; its certificate is revoked. The new machine needs a new certificate\n"+
				"(`bumpless pki host`) and `bumpless setup`. It joins the cluster when its daemon starts.\n"+
				"If the new machine has joined already, leave it on: only the old machine is then retired."))
	return c
}

func (v *Runner) memberCommand(
	name string, e api.Endpoint[api.MemberRequest, api.Accepted], short, long string,
) *cobra.Command {
	var o RequestFlags
	discard := false
	c := &cobra.Command{
		Use:               name + " HOST",
		Short:             short,
		Long:              long,
		Args:              AtMost("HOST"),
		ValidArgsFunction: v.Complete(hostNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, Argument{"HOST", hostNames}); err != nil {
				return err
			}
			r := api.MemberRequest{Host: args[0], Reason: o.Reason, DiscardDisks: discard, DryRun: o.DryRun}
			return Submit(c.Context(), v, "host", e, r)
		},
	}
	o.Add(c, false)
	if name != "add" {
		c.Flags().BoolVar(&discard, "discard-disks", false,
			"continue even if the host has the only current copy of a guest's local disks (role ENGINEER)")
	}
	return c
}
