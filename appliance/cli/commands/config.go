package commands

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
)

// Config returns the site's configuration.
func (v *Runner) Config(ctx context.Context) (api.Config, error) {
	return Get(ctx, v, api.GetConfig, api.Nothing{})
}

func (v *Runner) rollbackConfigCommand() *cobra.Command {
	var f ConfigFlags
	c := &cobra.Command{
		Use:   "rollback [REVISION]",
		Short: "restore an earlier revision, by default the previous one",
		Long:  "The rollback is a new revision, so it can be rolled back too.",
		Args:  AtMost("REVISION"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			revision := 0
			if len(args) == 1 {
				if revision, err = strconv.Atoi(args[0]); err != nil || revision < 1 {
					return Misuse("config rollback: REVISION is %q; want a number of 1 or more", args[0])
				}
			}
			return v.ChangeConfig(c.Context(), f, nil,
				func(ctx context.Context, conn api.Conn, o api.ConfigOptions) (api.ConfigResult, error) {
					return api.RollbackConfig.Call(ctx, conn, api.RollbackConfigRequest{
						Revision:      revision,
						ConfigOptions: o,
					})
				})
		},
	}
	f.Add(c)
	return Needs(api.RollbackConfig.Route, c)
}

// ConfigFlags are the flags of the commands that change the configuration.
type ConfigFlags struct {
	api.ConfigOptions
	Yes bool
}

// Add declares the flags on c.
func (f *ConfigFlags) Add(c *cobra.Command) {
	c.Flags().BoolVar(&f.DryRun, "dry-run", false, "validate the change and show the differences, but change nothing")
	c.Flags().BoolVar(&f.Prune, "prune", false, "allow the change to remove stopped guests")
	c.Flags().BoolVar(&f.Yes, "yes", false, "do not ask for confirmation at a terminal")
	c.Flags().StringVar(&f.Comment, "reason", "", "reason for the configuration's history: a `text`")
}

// ChangeConfig shows what a configuration change would do, asks for confirmation at a terminal, and then commits
// exactly the change that was shown. The function send submits the request. The function prepare, if not nil, runs
// before the commit.
func (v *Runner) ChangeConfig(ctx context.Context, f ConfigFlags, prepare func(context.Context) error,
	send func(context.Context, api.Conn, api.ConfigOptions) (api.ConfigResult, error)) error {
	var result api.ConfigResult
	submit := func(o api.ConfigOptions) error {
		return v.Call(ctx, func(ctx context.Context, conn api.Conn) (err error) {
			result, err = send(ctx, conn, o)
			return err
		})
	}
	preview := f.ConfigOptions
	preview.DryRun = true
	if err := submit(preview); err != nil {
		return err
	}
	if len(result.Changes) == 0 {
		return v.Answer("result", result, func() {
			v.Screen.Printf("no change; revision %d is in force\n", result.Revision)
		})
	}
	if !v.JSON {
		for _, change := range result.Changes {
			v.Screen.Printf("%s\n", change)
		}
		for _, note := range result.Notes {
			v.Screen.Printf("note: %s\n", note)
		}
	}
	if f.DryRun {
		return v.Answer("result", result, func() {
			v.Screen.Printf("dry run; revision %d stays in force\n", result.Revision)
		})
	}
	if v.Ask != nil && !v.JSON && !f.Yes {
		answer, err := v.Ask(ctx, "Apply these changes? [y/N] ")
		if err != nil {
			return err
		}
		if answer != "y" && answer != "yes" {
			return Misuse("not confirmed; nothing was changed")
		}
	}
	if prepare != nil {
		if err := prepare(ctx); err != nil {
			return err
		}
	}
	f.Base = result.Revision
	if err := submit(f.ConfigOptions); err != nil {
		return err
	}
	return v.Answer("result", result, func() {
		v.Screen.Printf("revision %d is in force\n", result.Revision)
	})
}
