//go:build linux

package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/cli/commands"
	"bumpless/appliance/config"
	"bumpless/appliance/support/doctor"
)

func (p Program) doctorCommand(v *localCommands, t *target) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use:   "doctor",
		Short: "check this machine against the site's configuration",
		Args:  commands.NoArgs,
		Long: `It checks addresses, LANs, station bus, watchdog, QEMU, guests' files, CPUs, clock,
certificates and disks. It changes nothing, so you can run it before the first start or at any
later time. Run it as root on each host. Without --host it identifies the machine by its
certificate, its addresses or its name. With --all, the daemons check every host, which also works
for appliances. After "bumpless user login" on a laptop, --all is the default.

Exit status: 0 all is fine; 1 a critical problem can stop a guest; 4 there are warnings, or
something could not be checked.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if login, _ := t.profile(); all || login != nil { // t.load reports the error
				return v.Call(c.Context(), v.examineAll)
			}
			site, err := t.load()
			if err != nil {
				return err
			}
			host := t.host
			if host == "" {
				if host, err = doctor.Identify(site); err != nil {
					return commands.Misuse("%v", err)
				}
			}
			if _, ok := site.Host(host); !ok {
				return commands.Misuse("no host %q in %s, there are %s", host, t.source(),
					strings.Join(site.HostNames(), ", "))
			}
			r, err := doctor.Run(c.Context(), doctor.Options{Site: site, Host: host, Socket: site.Local().Socket()})
			if err != nil {
				return err
			}
			return v.showReport(r)
		},
	}
	c.Flags().BoolVar(&all, "all", false, "let the daemons check all hosts")
	return c
}

// identifyHost returns the name of this machine in the site.
func identifyHost(site config.Site) (string, error) { return doctor.Identify(site) }
