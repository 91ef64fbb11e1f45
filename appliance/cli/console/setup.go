//go:build linux

package console

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/flows/setup"
)

// Setup runs `site create` and `site join` at an appliance's console.
type Setup struct {
	// Base has the Machine, the HostFile, the Release and the prompts.
	Base setup.Setup
	// Path returns the path of a file that a flag names, or an error if the user may not name that file.
	Path func(name string) (string, error)
	// Flags receives its values before the Machine is called.
	Flags *SetupFlags
}

// SetupFlags has the flags that an appliance's setup.Machine needs.
type SetupFlags struct{ Witness, DryRun, Downgrade bool }

// Run executes the command line.
func (s Setup) Run(ctx context.Context, out io.Writer, words []string) error {
	v := &commands.Runner{Screen: &output.Screen{Out: out, Now: time.Now}, Machine: true, Ask: s.Base.Ask}
	s.Base.Ask = nil // the command sets it unless it has --yes
	site := v.SiteCommand(func() setup.Setup { return s.Base })
	for _, c := range site.Commands() {
		s.adapt(c)
	}
	v.Machine = false
	var problem strings.Builder
	if v.Execute(ctx, v.Root("", site), words, &output.Screen{Out: &problem, Now: time.Now}) != commands.Done {
		return errors.New(strings.TrimSpace(problem.String()))
	}
	return nil
}

// adapt fits the flags of a command to the console.
func (s Setup) adapt(c *cobra.Command) {
	flags := c.Flags()
	if c.Name() == "join" {
		flags.BoolVar(&s.Flags.Downgrade, "downgrade", false, "install the site's release even if it is older")
	}
	setFile := map[string]func(string) error{}
	for _, name := range []string{"defaults", "ca-cert", "host-cert"} {
		if f := flags.Lookup(name); f != nil {
			setFile[name] = f.Value.Set
		}
	}
	unavailable := []string{"no-start", "password-file"}
	for _, name := range unavailable {
		_ = flags.MarkHidden(name) // not every command has the flag
	}
	isSet := func(name string) bool { return flags.Changed(name) && flags.Lookup(name).Value.String() == "true" }
	c.PreRunE = func(*cobra.Command, []string) error {
		if i := slices.IndexFunc(unavailable, flags.Changed); i >= 0 {
			return commands.Misuse("an appliance has no --%s", unavailable[i])
		}
		for name, set := range setFile {
			if !flags.Changed(name) {
				continue
			}
			path, err := s.Path(flags.Lookup(name).Value.String())
			if err = errors.Join(err, set(path)); err != nil {
				return commands.Misuse("--%s: %v", name, err)
			}
		}
		s.Flags.Witness, s.Flags.DryRun = isSet("witness"), isSet("dry-run")
		return nil
	}
}
