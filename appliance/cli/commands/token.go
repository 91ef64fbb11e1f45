package commands

import (
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
)

// tokenCommand returns `host token`, which manages the tokens for `site join`.
func (v *Runner) tokenCommand() *cobra.Command {
	var r api.TokenRequest
	var valid time.Duration
	c := &cobra.Command{
		Use:   "token",
		Short: "create a token with which a machine joins the site or replaces a host",
		Long: "One machine can use the token, and only through the server that has created it. Keep it secret:\n" +
			"a server's token equals root on all servers. Needs the role ENGINEER.\n" +
			"--replace retires the host's old machine at once and revokes its certificate; switch it off first.",
		Args: NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if r.ValidS = int(valid.Seconds()); r.ValidS < 1 {
				return Misuse("host token: --valid must be at least 1s")
			}
			t, err := Get(c.Context(), v, api.CreateToken, r)
			if err != nil {
				return err
			}
			return v.Answer("token", t, func() { v.printNewToken(t, r.DryRun) })
		},
	}
	c.Flags().BoolVar(&r.Witness, "witness", false, "create the token for a witness instead of a server")
	c.Flags().StringVar(&r.Host, "replace", "", "give the new machine the name and the settings of this `host`")
	c.Flags().BoolVar(&r.DiscardDisks, "discard-disks", false,
		"replace the host even if it has the only current copy of a guest's local disks")
	c.Flags().DurationVar(&valid, "valid", 24*time.Hour, "the `time` until the token expires, at most 168h")
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "check the request, but change nothing")
	c.AddCommand(v.listTokensCommand(), v.cancelTokenCommand())
	return Needs(api.CreateToken.Route, c)
}

func (v *Runner) printNewToken(t api.NewToken, dryRun bool) {
	text := "token " + t.ID + " is valid for one " + t.Role
	if t.Replaces != "" {
		text = "the old machine of host " + t.Replaces + " is retired and its certificate is revoked; " + text
	}
	if dryRun {
		v.Screen.Printf("%s\n", api.DryRunText(text))
		return
	}
	v.Screen.Printf("%s\n", text)
	v.printToken(t)
	if t.Replaces != "" && t.Role == "server" {
		v.Screen.Printf("\nUnless the CA is offline, the old machine has its key: wipe it, or run `%spki rotate-ca`.\n",
			v.Prefix)
	}
}

func (v *Runner) listTokensCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "list the tokens, without their secrets",
		Args:  NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			tokens, err := Get(c.Context(), v, api.ListTokens, api.Nothing{})
			if err != nil {
				return err
			}
			return v.Answer("tokens", tokens, func() { v.printTokens(tokens) })
		},
	}
}

func (v *Runner) printTokens(tokens []api.Token) {
	if len(tokens) == 0 {
		v.Screen.Printf("the site has no tokens\n")
	}
	for _, t := range tokens {
		state := "valid until " + expiry(t)
		switch {
		case t.UsedBy != "":
			state = "used by " + t.UsedBy
		case t.Expired:
			state = "expired"
		case t.Replaces != "":
			state += ", replaces " + t.Replaces
		}
		v.Screen.Printf("%s  %-7s  %s; created by %s on %s\n", t.ID, t.Role, state, t.By.Name, t.By.Via)
	}
}

func (v *Runner) cancelTokenCommand() *cobra.Command {
	var r api.CancelTokenRequest
	c := &cobra.Command{
		Use:   "cancel ID",
		Short: "cancel a token",
		Args:  AtMost("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			// A longer argument may be the token itself, which must not reach the audit trail.
			if len(args) == 0 || len(args[0]) > 8 {
				return Misuse("host token cancel: pass an ID from `%shost token list`", v.Prefix)
			}
			r.ID = args[0]
			return Submit(c.Context(), v, api.CancelToken, r)
		},
	}
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "check the request, but change nothing")
	return c
}

func (v *Runner) printToken(t api.NewToken) {
	machine := "the new " + t.Role
	if t.Replaces != "" {
		machine = "the machine that replaces " + t.Replaces
	}
	v.Screen.Printf("\nOn %s, run this command before %s:\n    %s%s\n", machine, expiry(t.Token), v.Prefix, t.JoinCommand())
}

func expiry(t api.Token) string { return time.UnixMilli(t.ExpiresAtMs).Format("2006-01-02 15:04 MST") }
