//go:build linux

package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/doctor"
)

// doctorStatus maps a report's worst severity to the exit status. A check that could not run counts as a warning.
var doctorStatus = map[doctor.Severity]int{
	doctor.OK:         commands.Done,
	doctor.NotChecked: commands.Warned,
	doctor.Warning:    commands.Warned,
	doctor.Critical:   commands.Failed,
}

func (p Program) doctorCommand(v *localCommands, t *target) *cobra.Command {
	c := &cobra.Command{
		Use:   "doctor",
		Short: "check this machine against the site's configuration",
		Args:  commands.NoArgs,
		Long: `It checks addresses, LANs, station bus, watchdog, QEMU, guests' files, CPUs, clock,
certificates and disks. It changes nothing, so you can run it before the first start or at any
later time. Run it as root on each host. Without --host it identifies the machine by its
certificate, its addresses or its name.

Exit status: 0 all is fine; 1 a critical problem can stop a guest; 4 there are warnings, or
something could not be checked.`,
		RunE: func(c *cobra.Command, _ []string) error {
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
	return c
}

// showReport prints r and returns an error that carries the exit status for its worst finding.
func (v *localCommands) showReport(r doctor.Report) error {
	if err := v.Answer("doctor", "report", r, func() { PrintReport(v.Screen, r) }); err != nil {
		return err
	}
	if status := doctorStatus[r.Worst()]; status != commands.Done {
		return &commands.Ended{Status: status}
	}
	return nil
}
