package commands

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

func (v *Runner) pkiCommand() *cobra.Command {
	c := &cobra.Command{Use: "pki", Short: "manage the site's certificates", Args: cobra.ArbitraryArgs, RunE: v.Family}
	c.AddCommand(v.RevokeCommand("SERIAL", func(serial string) (api.RevokeRequest, error) {
		return api.RevokeRequest{Serial: serial}, nil
	}), Needs(api.RotateCA.Route, v.rotateCommand()), &cobra.Command{
		Use:   "status",
		Short: "show the fingerprints of the site's CAs, the hosts' certificates, and the revoked certificates",
		Args:  NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			status, err := Get(c.Context(), v, api.GetCertificates, api.Nothing{})
			if err != nil {
				return err
			}
			revoked, err := Get(c.Context(), v, api.ListRevocations, api.Nothing{})
			if err != nil {
				return err
			}
			return errors.Join(
				v.Answer("certificates", status, func() { output.PrintCertificates(v.Screen, status) }),
				v.Answer("revoked", revoked, func() { output.PrintRevocations(v.Screen, revoked) }))
		},
	})
	return c
}

func (v *Runner) rotateCommand() *cobra.Command {
	var r api.RotateRequest
	var noWait bool
	c := &cobra.Command{
		Use:   "rotate-ca",
		Short: "replace the site's CA and every host's certificate; guests are not affected",
		Long: "The hosts complete the rotation by themselves, also after a restart. The old CA is trusted until every\n" +
			"host has a new certificate, so a host that is off delays the end.",
		Args: NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := Submit(c.Context(), v, api.RotateCA, r); err != nil || r.DryRun || noWait {
				return err
			}
			return v.awaitRotation(c.Context())
		},
	}
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "show what would happen, but change nothing")
	c.Flags().BoolVar(&noWait, "no-wait", false, "return as soon as the rotation has begun")
	return c
}

// rotationTimeout is how long `pki rotate-ca` waits. A rotation takes a few seconds if every host answers.
const rotationTimeout = 45 * time.Second

func (v *Runner) awaitRotation(ctx context.Context) error {
	for end := time.Now().Add(rotationTimeout); ; {
		status, err := Get(ctx, v, api.GetCertificates, api.Nothing{})
		switch {
		case err == nil && status.Waiting == "":
			return v.Answer("certificates", status, func() { output.PrintCertificates(v.Screen, status) })
		case time.Now().After(end) && err != nil:
			return fmt.Errorf("the rotation continues by itself, but its state is unknown: %w", err)
		case time.Now().After(end):
			return fmt.Errorf("the rotation continues by itself, and the old CA is still trusted: %s", status.Waiting)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval):
		}
	}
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
			return Submit(c.Context(), v, api.Revoke, r)
		},
	}
	o.Add(c, false)
	c.Flags().BoolVar(&force, "force", false, "revoke it even if a host is using it; that host loses its guests")
	c.Flags().BoolVar(&retired, "retired", false,
		"the key was not stolen: keep the records and backups valid that it has signed until now")
	return c
}
