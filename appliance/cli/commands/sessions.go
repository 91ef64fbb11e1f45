package commands

import (
	"context"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

func (v *Runner) sessionsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "sessions",
		Short: "list the users' web sessions, consoles, screens and watches",
		Args:  NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				list, err := api.ListSessions.Call(ctx, b, api.Nothing{})
				if err != nil {
					return err
				}
				return v.Answer("sessions", "sessions", list, func() { output.PrintSessions(v.Screen, list) })
			})
		},
	}
	c.AddCommand(v.endSessionsCommand())
	return c
}

func (v *Runner) endSessionsCommand() *cobra.Command {
	var o RequestFlags
	var r api.EndSessionsRequest
	c := &cobra.Command{
		Use:   "end [ID]",
		Short: "end a session, or all sessions of a user",
		Long:  "The user can connect again. To prevent that, revoke the user's certificate.",
		Args:  AtMost("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				r.ID = args[0]
			} else if r.User == "" {
				return Misuse("sessions end: pass the ID of a session, or --user; `%ssessions` lists them", v.Prefix)
			}
			r.Reason, r.DryRun = o.Reason, o.DryRun
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				list, err := api.EndSessions.Call(ctx, b, r)
				if err != nil {
					return err
				}
				return v.Answer("sessions", "sessions", list, func() {
					v.Screen.Print(map[bool]string{false: "ended:\n", true: "dry run: would end:\n"}[r.DryRun])
					output.PrintSessions(v.Screen, list)
				})
			})
		},
	}
	o.Add(c, false)
	c.Flags().StringVar(&r.User, "user", "", "end all sessions of the user with this `name`")
	return c
}
