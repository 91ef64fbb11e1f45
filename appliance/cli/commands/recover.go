package commands

import (
	"github.com/spf13/cobra"

	"bumpless/appliance/api"
)

// recoverCommand returns `site recover`.
func (v *Runner) recoverCommand() *cobra.Command {
	var r api.RecoverRequest
	c := &cobra.Command{
		Use:   "recover",
		Short: "continue from this host after most hosts have permanently lost their Raft logs",
		Long: `Run it on the host with the newest Raft log. If no host has a log, run it on a server: the site then
begins again with the configuration that this server has saved. The other hosts rejoin by themselves.`,
		Args: NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return Submit(c.Context(), v, api.Recover, r) },
	}
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "check the request, but change nothing")
	c.Flags().StringSliceVar(&r.Absent, "absent", nil,
		"a `host` that does not answer and that you know is powered off; can be repeated")
	return Needs(api.Recover.Route, c)
}
