//go:build !linux

package cli

import (
	"errors"

	"github.com/spf13/cobra"

	"bumpless/appliance/cli/commands"
	"bumpless/appliance/config"
)

// onlyOnLinux returns a hidden command whose error names where to run the real command.
func onlyOnLinux(name string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Hidden:             true,
		DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			return commands.Misuse("%s: only Bumpless for Linux has this command; run it on a host", name)
		},
	}
}

// doctorCommand returns a doctor that always checks all hosts through their daemons.
func (Program) doctorCommand(v *localCommands, _ *target) *cobra.Command {
	c := &cobra.Command{
		Use:   "doctor",
		Short: "check all hosts against the site's configuration",
		Args:  commands.NoArgs,
		RunE:  func(c *cobra.Command, _ []string) error { return v.Call(c.Context(), v.examineAll) },
	}
	c.Flags().Bool("all", true, "has no effect on this system, because it cannot be a host")
	return c
}

func identifyHost(config.Site) (string, error) { return "", errors.ErrUnsupported }

func (Program) exportCommand(*localCommands, *target) *cobra.Command { return onlyOnLinux("export") }
func (Program) relayCommand(*localCommands, *target) *cobra.Command  { return onlyOnLinux("relay") }
func (Program) runCommand(*target) *cobra.Command                    { return onlyOnLinux("run") }
func (Program) migratorCommand() *cobra.Command                      { return onlyOnLinux("migrator") }

func (Program) siteCommand(*localCommands, *target) *cobra.Command {
	return commands.Under("site", onlyOnLinux("create"), onlyOnLinux("join"))
}
