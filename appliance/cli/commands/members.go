package commands

import (
	"context"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
)

// initCommand begins the site's log.
func (v *Verbs) initCommand() *cobra.Command {
	var o OrderFlags
	var r api.InitRequest
	recovery := false
	c := &cobra.Command{Use: "init", Short: "begin the site's log on this host, once in the site's life", Args: NothingMore,
		Long: `Start the daemon on all hosts first, then say this on one of them. The other hosts
take part by themselves. It is refused when another host has the site's log already,
runs guests, or does not answer.`,
		RunE: func(c *cobra.Command, _ []string) error {
			r.DryRun = o.DryRun
			e := api.Init
			if recovery {
				e = api.Recover
			}
			return v.Order(c.Context(), "init", o, func(ctx context.Context, b api.Conn) (api.Accepted, api.ProgressRequest, error) {
				a, err := e.Call(ctx, b, r)
				return a, api.ProgressRequest{}, err
			})
		}}
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "say whether it could be done, and do nothing")
	c.Flags().StringSliceVar(&r.Absent, "absent", nil, "a `host` that does not answer, and that you know to be new or switched off; once for each")
	c.Flags().BoolVar(&recovery, "recover", false, "go on with the log of this host, when most hosts have lost theirs for good (role ENGINEER)")
	return c
}

// hostCommand changes which hosts belong to the site.
func (v *Verbs) hostCommand() *cobra.Command {
	c := &cobra.Command{Use: "host", Short: "add, remove or replace a host of the site", Args: cobra.ArbitraryArgs, RunE: v.Family}
	c.AddCommand(
		v.memberCommand("add", api.AddHost, "let a host take part, for the first time or again",
			"The site file of the host that you ask must name it. It needs a certificate\n(`bumpless pki host`), and the same site file; then start its daemon."),
		v.memberCommand("remove", api.RemoveHost, "take a host's vote and lease away until it is added again",
			"Drain it first. A witness that is in repair for long is better removed."),
		v.memberCommand("replace", api.ReplaceHost, "give a machine up, so that another one takes its name",
			"Switch the old machine off first. The new one needs a certificate of its own\n(`bumpless pki host`) and the site file; it takes part when its daemon starts."))
	return c
}

func (v *Verbs) memberCommand(name string, e api.Endpoint[api.MemberRequest, api.Accepted], short, long string) *cobra.Command {
	var o OrderFlags
	c := &cobra.Command{Use: name + " HOST", Short: short, Long: long, Args: AtMost("HOST"), ValidArgsFunction: v.Complete(hostNames),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.Need(c, args, Argument{"HOST", hostNames}); err != nil {
				return err
			}
			r := api.MemberRequest{Host: args[0], Reason: o.Reason, DryRun: o.DryRun}
			return v.Order(c.Context(), "host", o, func(ctx context.Context, b api.Conn) (api.Accepted, api.ProgressRequest, error) {
				a, err := e.Call(ctx, b, r)
				return a, api.ProgressRequest{}, err
			})
		}}
	o.Add(c, false)
	return c
}
