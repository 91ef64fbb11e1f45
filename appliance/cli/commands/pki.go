package commands

import (
	"github.com/spf13/cobra"
	"time"

	"bumpless/appliance/api"
)

func (v *Runner) pkiCommand() *cobra.Command {
	c := &cobra.Command{Use: "pki", Short: "revoke a certificate", Args: cobra.ArbitraryArgs, RunE: v.Family}
	c.AddCommand(v.RevokeCommand("SERIAL", func(serial string) (api.RevokeRequest, error) {
		return api.RevokeRequest{Serial: serial}, nil
	}))
	return c
}

// RevokeCommand returns `pki revoke ARGUMENT`. identify converts the argument to a request with a serial number.
func (v *Runner) RevokeCommand(argument string, identify func(string) (api.RevokeRequest, error)) *cobra.Command {
	var o RequestFlags
	var force, retired bool
	c := &cobra.Command{
		Use:   "revoke " + argument,
		Short: "revoke a certificate on every host, for example after its key was stolen",
		Args:  AtMost(argument),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return Misuse("pki revoke: %s is missing; run `%s%s`", argument, v.Prefix, usage(c))
			}
			r, err := identify(args[0])
			if err != nil {
				return err
			}
			r.Reason, r.Force, r.DryRun = o.Reason, force, o.DryRun
			if retired {
				r.RetiredAtMs = time.Now().UnixMilli()
			}
			return Submit(c.Context(), v, "pki", api.Revoke, r)
		},
	}
	o.Add(c, false)
	c.Flags().BoolVar(&force, "force", false, "revoke it even if a host is using it; that host loses its guests")
	c.Flags().BoolVar(&retired, "retired", false,
		"the key was not stolen: keep the records and backups valid that it has signed until now")
	return c
}
