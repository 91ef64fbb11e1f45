package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/terminal"
	"bumpless/appliance/identity/pki"
)

const passwordFileUsage = "read the password from the first line of this `file`; default: the terminal, or standard input"

// password reads a password from a file, or else from the program's input with the given prompts.
func (p Program) password(ctx context.Context, file string, prompts ...string) (string, error) {
	in := p.In
	if file != "" && file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", err
		}
		defer f.Close()
		in = f
	}
	password, err := terminal.Secret(ctx, in, p.Err, prompts...)
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	return password, nil
}

// userCommand returns the subcommands of `user` that read a password.
func (p Program) userCommand(v *localCommands, t *target) *cobra.Command {
	var r api.AccountRequest
	var file, currentFile string
	add := &cobra.Command{
		Use:   "add NAME ROLE",
		Short: "add an account; ROLE is one of " + strings.Join(pki.Roles, ", "),
		Args:  between(2, 2),
		RunE: func(c *cobra.Command, args []string) (err error) {
			r.User, r.Role = args[0], strings.ToUpper(args[1])
			if r.Password, err = p.password(c.Context(), file, terminal.NewPassword...); err != nil {
				return err
			}
			return commands.Submit(c.Context(), v.Runner, api.AddUser, r)
		},
	}
	add.Flags().BoolVar(&r.Force, "force", false, "allow a first account that is not an ENGINEER")
	commands.Needs(api.AddUser.Route, add)
	passwd := &cobra.Command{
		Use:   "passwd [NAME]",
		Short: "change a password, and end the account's logins; the default is your own account",
		Args:  commands.AtMost("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				r.User = args[0]
			}
			return p.changePassword(c.Context(), v, t, r, file, currentFile)
		},
	}
	passwd.Flags().StringVar(&currentFile, "current-password-file", "",
		"read your present password from this `file`; a role that manages accounts needs none")
	c := &cobra.Command{Use: "user"}
	for _, sub := range []*cobra.Command{add, passwd} {
		sub.Flags().StringVar(&file, "password-file", "", passwordFileUsage)
		sub.Flags().BoolVar(&r.DryRun, "dry-run", false, "show what would happen, but change nothing")
		c.AddCommand(sub)
	}
	return c
}

func (p Program) changePassword(
	ctx context.Context, v *localCommands, t *target, r api.AccountRequest, file, currentFile string,
) error {
	profile, err := t.profile()
	if err != nil {
		return err
	}
	self := ""
	if profile != nil {
		own, _ := profile.Certificate() // Load has checked it
		self = own.Leaf.Subject.CommonName
	}
	if r.User == "" && self == "" {
		return commands.Misuse("user passwd: NAME is missing; `bumpless user list` shows the accounts")
	} else if r.User == "" {
		r.User = self
	}
	if r.Password, err = p.password(ctx, file, "New password: ", "Repeat new password: "); err != nil {
		return err
	}
	var accepted api.Accepted
	send := func(ctx context.Context, b api.Conn) (err error) {
		accepted, err = api.SetPassword.Call(ctx, b, r)
		return err
	}
	err = v.Call(ctx, send)
	if refusal, ok := errors.AsType[*api.Refusal](err); ok && refusal.Code == api.PasswordNeeded &&
		(currentFile != "" || v.Ask != nil) {
		if r.CurrentPassword, err = p.password(ctx, currentFile, "Present password: "); err == nil {
			err = v.Call(ctx, send)
		}
	}
	if err != nil {
		return err
	}
	if r.User == self && !r.DryRun {
		if err := connect(profile, "").LogIn(ctx, api.Credentials{Name: self, Password: r.Password}); err != nil {
			accepted.Text += fmt.Sprintf("; run `bumpless user login`, because your login was not renewed: %v", err)
		} else {
			accepted.Text += "; this machine is logged in again"
		}
	}
	return v.ShowAccepted(accepted)
}
