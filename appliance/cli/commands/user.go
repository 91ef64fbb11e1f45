package commands

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

func (v *Runner) listUsersCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "list the accounts and their roles",
		Long:  "An ENGINEER or a SECADM also sees the users' web sessions, consoles, screens and watches.",
		Args:  NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := shows(api.ListUsers, "users", output.PrintAccounts).send(c.Context(), v); err != nil {
				return err
			}
			if !v.may(api.ListSessions.Effect) { // a denied request would be a security event
				return nil
			}
			err := shows(api.ListSessions, "sessions", output.PrintSessions).send(c.Context(), v)
			if refusal, ok := errors.AsType[*api.Refusal](err); ok && refusal.Code == "wrong-host" {
				if !v.JSON {
					v.Screen.Printf("the sessions are unknown: %s\n", refusal.Text)
				}
				return nil
			}
			return err
		},
	}
}

func (v *Runner) disconnectCommand() *cobra.Command {
	var o RequestFlags
	c := &cobra.Command{
		Use:   "disconnect USER [ID]",
		Short: "end a user's sessions, or only the session ID of `user list`",
		Long:  "The user can connect again. To prevent that, remove the account or revoke the certificate.",
		Args:  AtMost("USER", "ID"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, Argument{name: "USER"}); err != nil {
				return err
			}
			r := api.EndSessionsRequest{User: args[0], ID: strings.Join(args[1:], ""), Reason: o.Reason,
				DryRun: o.DryRun}
			list, err := Get(c.Context(), v, api.EndSessions, r)
			if err != nil {
				return err
			}
			return v.Answer("sessions", list, func() {
				v.Screen.Print(map[bool]string{false: "ended:\n", true: "dry run: would end:\n"}[r.DryRun])
				output.PrintSessions(v.Screen, list)
			})
		},
	}
	o.Add(c, false)
	return Needs(api.EndSessions.Route, c)
}
