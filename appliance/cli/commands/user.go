package commands

import (
	"context"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

func (v *Runner) userCommand() *cobra.Command {
	c := &cobra.Command{Use: "user", Short: "manage the accounts", Args: cobra.ArbitraryArgs, RunE: v.Family}
	remove, r := v.accountCommand("remove NAME", "remove an account, and end its logins", api.RemoveUser)
	remove.Flags().BoolVar(&r.Force, "force", false, "remove it even if it is the last ENGINEER")
	unlock, _ := v.accountCommand("unlock NAME", "end the lock that wrong passwords have caused", api.UnlockUser)
	c.AddCommand(remove, unlock, &cobra.Command{
		Use:   "list",
		Short: "list the accounts and their roles",
		Args:  NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				list, err := api.ListUsers.Call(ctx, b, api.Nothing{})
				if err != nil {
					return err
				}
				return v.Answer("user", "users", list, func() { output.PrintAccounts(v.Screen, list) })
			})
		},
	})
	return c
}

// accountCommand returns a command whose argument is an account, and the request that it sends.
func (v *Runner) accountCommand(
	use, short string, e api.Endpoint[api.AccountRequest, api.Accepted],
) (*cobra.Command, *api.AccountRequest) {
	var r api.AccountRequest
	c := &cobra.Command{
		Use: use, Short: short, Args: AtMost("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return Misuse("user %s: NAME is missing; `%suser list` shows the accounts", c.Name(), v.Prefix)
			}
			r.User = args[0]
			return Submit(c.Context(), v, "user", e, r)
		},
	}
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "show what would happen, but change nothing")
	return c, &r
}
