package commands

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
)

func (v *Runner) webCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "web",
		Short: "print the address of the web page, and a link that logs you in",
		Long: "The link works once, for 60 seconds, and gives the browser your name and role. " +
			"Compare the fingerprint with the certificate that the browser shows.",
		Args: NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				l, err := api.GetWebLink.Call(ctx, b, api.Nothing{})
				if err != nil {
					return err
				}
				return v.Answer("web", "web", l, func() {
					v.Screen.Print(fmt.Sprintf("address: %s\nSHA-256 fingerprint of its certificate:\n%s\n"+
						"login link for %s (%s), valid once and for %d s:\n%s\n",
						l.URL, l.Fingerprint, l.User.Name, l.User.Role, l.ValidS, l.Link))
				})
			})
		},
	}
}
