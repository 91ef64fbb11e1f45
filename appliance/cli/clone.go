package cli

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/config"
	"bumpless/appliance/guestadd"
	"bumpless/appliance/vm/firmware"
	"bumpless/appliance/vm/importer"
)

func (v *localCommands) cloneGuestCommand(t *target) *cobra.Command {
	start, dryRun := false, false
	c := &cobra.Command{
		Use:               "clone GUEST NEW",
		Short:             "create a new guest from a stopped guest, with copies of its disks",
		Args:              commands.AtMost("GUEST", "NEW"),
		ValidArgsFunction: v.Complete(commands.GuestNames),
		Long: "Run this command on the server that has GUEST's disks. NEW is not started, because it " +
			"has the\nsame host name and addresses as GUEST. Change those before both guests run in one network.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, commands.AGuest); err != nil {
				return err
			}
			if len(args) < 2 {
				return commands.Misuse("guest clone: NEW is missing, the clone's name; run `%sguest clone %s NEW`",
					v.Prefix, args[0])
			}
			if err := config.GuestName(args[1]); err != nil {
				return commands.Misuse("guest clone: NEW is the clone's name: %v", err)
			}
			if t.remote() {
				return commands.Misuse("guest clone reads the disks locally: run it on the server that has them, " +
					"without --host")
			}
			made, err := v.cloneOf(c.Context(), t, args[0], args[1])
			if err != nil {
				return err
			}
			if err := v.printNotes(made); err != nil {
				return err
			}
			o := guestadd.Options{Off: !start, DryRun: dryRun}
			if len(firmware.Files(firmware.Kind(made.Guest.Firmware), made.Guest.TPM)) > 0 {
				o.CloneOf = args[0]
			}
			return v.addGuests(c.Context(), []importer.Imported{made}, o)
		},
	}
	c.Flags().BoolVar(&start, "start", false, "start the clone")
	c.Flags().BoolVar(&dryRun, "dry-run", false,
		"show what would be created and check that the servers could run it, but change nothing")
	return c
}

// cloneOf returns the definition of a clone of the guest name. The guest must be stopped, and its disks must be on
// this host.
func (v *localCommands) cloneOf(
	ctx context.Context, t *target, name, as string,
) (made importer.Imported, err error) {
	site, err := t.load()
	if err != nil {
		return made, err
	}
	var status api.Status
	var was api.GuestDefinition
	err = v.Call(ctx, func(ctx context.Context, b api.Conn) (err error) {
		if was, err = api.GetDefinition.Call(ctx, b, api.GuestNameRequest{Guest: name}); err == nil {
			status, err = v.Status(ctx, b)
		}
		return err
	})
	if err == nil {
		err = v.mayClone(status, was, as)
	}
	if err != nil {
		return made, err
	}
	g, err := site.ParseGuest("definition of guest "+name, []byte(was.Text), nil)
	if err != nil {
		return made, err
	}
	if made, err = importer.Clone(g, as); err != nil {
		return made, api.Refusef("malformed", "guest %s cannot be cloned:\n%v", name, err)
	}
	for _, c := range made.Copies {
		if err := checkCopy(c.From, made.Guest.Disks[c.Disk].Path); err != nil {
			return made, err
		}
	}
	return made, nil
}

// mayClone returns a refusal if the clone's name is taken, if the guest may be running, or if this host has only the
// stale disks that a move left behind.
func (v *localCommands) mayClone(s api.Status, was api.GuestDefinition, as string) error {
	for _, g := range s.Guests {
		switch {
		case g.Name == as:
			return api.Refusef("already-exists", "guest %s already exists: give the clone another name", as)
		case g.Name == was.Guest && (g.WantRunning || len(g.MayRun) > 0):
			return api.Refusef("busy", "guest %s is not stopped, so its disks may change: run `%sstop %s` first",
				g.Name, v.Prefix, g.Name)
		}
	}
	if was.DiskHost != "" && was.DiskHost != s.Host {
		return api.Refusef("disk-elsewhere", "the current disks of guest %s are on host %s: run the command there",
			was.Guest, was.DiskHost)
	}
	return nil
}

// checkCopy returns a refusal if the source is not a regular file or the destination exists.
func checkCopy(from, to string) error {
	info, err := os.Stat(from)
	switch {
	case err != nil:
		return api.Refusef("missing-prerequisite",
			"disk %s cannot be read here (%v): run the command on the server that has it", from, err)
	case !info.Mode().IsRegular():
		return api.Refusef("malformed",
			"disk %s is a block device: copy it with `qemu-img convert`, "+
				"then add the clone from a definition that names the copy (see `bumpless guest export`)",
			from)
	}
	if _, err := os.Stat(to); !errors.Is(err, fs.ErrNotExist) {
		return api.Refusef("already-exists",
			"%s already exists, so disk %s cannot be copied there: remove the file if nothing needs it", to, from)
	}
	return nil
}
