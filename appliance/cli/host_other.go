//go:build !linux

package cli

import (
	"github.com/spf13/cobra"

	"bumpless/appliance/cli/commands"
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

func (Program) doctorCommand(*localCommands, *target) *cobra.Command { return onlyOnLinux("doctor") }
func (Program) exportCommand(*localCommands, *target) *cobra.Command { return onlyOnLinux("export") }
func (Program) qemuCommand(*localCommands, *target) *cobra.Command   { return onlyOnLinux("qemu") }
func (Program) relayCommand(*localCommands, *target) *cobra.Command  { return onlyOnLinux("relay") }
func (Program) runCommand(*target) *cobra.Command                    { return onlyOnLinux("run") }
func (Program) gatewayCommand() *cobra.Command                       { return onlyOnLinux("gateway") }

func (Program) siteCommands(*localCommands, *target) []*cobra.Command {
	return []*cobra.Command{onlyOnLinux("site"), onlyOnLinux("join")}
}
