package cli

import (
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/terminal"
	"bumpless/appliance/flows/setup"
)

func (p Program) siteCommand(v *localCommands, t *target) *cobra.Command {
	return v.SiteCommand(func() setup.Setup { return p.newSetup(t) })
}

// newSetup returns what `site create` and `site join` need on a host with the package.
func (p Program) newSetup(t *target) setup.Setup {
	return setup.Setup{
		Machine: setup.Debian{}, HostFile: t.hostFilePath(), Release: p.Version,
		Password: func(ctx context.Context) (string, error) {
			password, err := terminal.Password(ctx, p.In, p.Err)
			if errors.Is(err, io.EOF) {
				err = commands.Misuse("site create: the first user needs a password; pass --password-file FILE")
			}
			return password, err
		},
	}
}
