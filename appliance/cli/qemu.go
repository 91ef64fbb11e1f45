//go:build linux

package cli

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/doctor"
	"bumpless/appliance/config"
	"bumpless/appliance/vm/compat"
	"bumpless/appliance/vm/qemu"
	"bumpless/appliance/vm/qemu/compattest"
)

func (p Program) qemuCommand(v *localCommands, t *target) *cobra.Command {
	c := &cobra.Command{
		Use:   "qemu",
		Short: "test and list the QEMU point releases between which running guests can move",
		Args:  cobra.ArbitraryArgs,
		RunE:  v.Family,
	}
	c.AddCommand(p.qemuTestCommand(v, t), v.qemuListCommand(t))
	return c
}

func (v *localCommands) qemuListCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "list the QEMU versions that were tested, on this host or for this release",
		Args:  commands.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			site, err := t.load()
			if err != nil {
				return err
			}
			list, err := compat.Known(compat.FileIn(site.StateDir))
			if err != nil {
				return err
			}
			return v.Answer("qemu", "tested", list, func() { PrintPointReleases(v.Screen, list) })
		},
	}
}

func (p Program) qemuTestCommand(v *localCommands, t *target) *cobra.Command {
	var machines []string
	var kernel compattest.Kernel
	c := &cobra.Command{
		Use:   "test PROGRAM",
		Short: "move a test guest between this host's QEMU and another point release",
		Args:  commands.AtMost("PROGRAM"),
		Long: `PROGRAM is the other QEMU: its qemu-system-x86_64 binary, or the Debian package from
` + "`apt-get download qemu-system-x86=VERSION`" + `. Nothing is installed. For each machine type, a test
guest is moved back and forth three times, which takes about a minute. If the test passes,
running guests may then move between hosts with these two versions.
The test needs root and 800 MiB of free memory, and does not affect other guests.

Exit status: 0 running guests may move in both directions; 1 they may not.`,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return commands.Misuse("qemu test: PROGRAM, the other QEMU, is missing; see `%s`",
					commands.HelpOn(c, v.Prefix))
			}
			site, err := t.load()
			if err != nil {
				return err
			}
			if len(machines) == 0 {
				machines = site.QEMUMachines()
			}
			o := compattest.Options{
				Installed: site.QEMU.Binary,
				Accel:     site.QEMU.Accel,
				Kernel:    kernel,
				Dir:       filepath.Join(site.StateDir, "qemu-test"),
				Moves:     compattest.Moves,
				Release:   p.Version,
				Progress: func(step string) {
					if !v.JSON {
						v.Screen.Printf("%s\n", step)
					}
				},
			}
			if o.Other, err = filepath.Abs(args[0]); err != nil {
				return err
			}
			keepOffGuests(site)
			return v.testQEMU(c.Context(), o, machines, compat.FileIn(site.StateDir))
		},
	}
	c.Flags().StringSliceVar(&machines, "machine", nil,
		"machine `type` to test; can be repeated; default: the types of the configured guests")
	c.Flags().StringVar(&kernel.Image, "kernel", "",
		"a Linux kernel's `file` for the test guest; default: this host's, in /boot")
	c.Flags().StringVar(&kernel.Modules, "modules", "",
		"the `folder` with that kernel's modules; default: this host's, in /lib/modules")
	return c
}

// keepOffGuests keeps this process off the CPUs that are reserved for guests. It does nothing if there are none, or if
// this machine cannot be identified.
func keepOffGuests(site config.Site) {
	if name, err := doctor.Identify(site); err == nil {
		self, _ := site.Host(name)
		_ = qemu.KeepOff(self.GuestCPUs)
	}
}

// testQEMU runs the migration test for each machine type and adds the results to file.
func (v *localCommands) testQEMU(ctx context.Context, o compattest.Options, machines []string, file string) error {
	here, err := compattest.HostKernel()
	if err != nil {
		return err
	}
	if o.Kernel.Image == "" {
		o.Kernel.Image = here.Image
	}
	if o.Kernel.Modules == "" {
		o.Kernel.Modules = here.Modules
	}
	_, noImage := os.Stat(o.Kernel.Image)
	_, noModules := os.Stat(o.Kernel.Modules)
	if err := cmp.Or(noImage, noModules); err != nil {
		return commands.Misuse("the test guest needs a Linux kernel (%v): pass --kernel FILE and --modules FOLDER", err)
	}
	tested, failed := []compat.Record{}, error(nil)
	for _, o.Machine = range machines {
		list, err := compattest.Run(ctx, o)
		tested, failed = append(tested, list...), errors.Join(failed, err)
		if ctx.Err() != nil {
			break
		}
	}
	if len(tested) == 0 {
		return failed
	}
	failed = errors.Join(failed, compat.Add(file, tested))
	return errors.Join(failed, v.Answer("qemu", "tested", tested, func() { PrintPointReleases(v.Screen, tested) }))
}
