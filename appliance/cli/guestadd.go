package cli

import (
	"context"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/flows/guestadd"
	"bumpless/appliance/vm/importer"
)

func (v *localCommands) addGuestCommand(t *target) *cobra.Command {
	var o guestadd.Options
	var f importFlags
	var noWait bool
	c := &cobra.Command{
		Use:   "add FILE...",
		Short: "add guests to the site, upload their disks, and start them",
		Long: aboutFiles + "\n\nDisk images, UEFI variables and TPM state are found next to FILE or at the paths " +
			"that it names.\nPartners start on different servers. Either all guests are added, or none.\n" +
			"With --group and --scd, the command ends when the guests are able to trip.",
		Example: "  bumpless guest add main1.xml main2.xml --scd station.scd --group bay-1",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("guest add: FILE is missing; run `%sguest add FILE`", v.Prefix)
			}
			ctx := c.Context()
			site, err := v.currentSite(ctx)
			if err != nil {
				return err
			}
			guests, err := f.readAll(t, site, args)
			if err != nil {
				return err
			}
			if o.DryRun { // before any check of the servers, which may refuse the guests
				for _, g := range guests {
					if err := v.printDefinition(g.Guest); err != nil {
						return err
					}
				}
			}
			if err := v.Call(ctx, func(ctx context.Context, b api.Conn) error {
				return guestadd.ChooseServers(ctx, b, site, guests, f.PreferredHost, t.onHost())
			}); err != nil {
				return err
			}
			for _, g := range guests {
				if err := v.printNotes(g); err != nil {
					return err
				}
			}
			if err := v.addGuests(ctx, guests, o); err != nil || noWait || o.Off || o.DryRun {
				return err
			}
			return v.awaitProtection(ctx, guests)
		},
	}
	f.add(c)
	c.Flags().BoolVar(&o.Off, "off", false, "add the guests without starting them")
	c.Flags().BoolVar(&noWait, "no-wait", false, "do not wait until the guests are able to trip")
	c.Flags().BoolVar(&o.ReplaceDisks, "replace-disks", false,
		"set aside the uploaded disks that a removed guest of the same name has left")
	c.Flags().BoolVar(&o.DryRun, "dry-run", false,
		"print the definitions and check that the servers could run the guests, but change nothing")
	return commands.Needs(api.AddGuest.Route, c)
}

// addGuests adds the guests, and prints the progress.
func (v *localCommands) addGuests(ctx context.Context, guests []importer.Imported, o guestadd.Options) error {
	a, err := v.adder()
	if err != nil {
		return err
	}
	a.Options = o
	kept, err := a.Add(ctx, guests)
	if kept && !v.JSON {
		v.Screen.Printf("the uploaded data is kept (`%sdisk list`): repeat the command to continue\n", v.Prefix)
	}
	return err
}

// awaitProtection waits for the new protections to boot, and prints the state of their bays.
func (v *localCommands) awaitProtection(ctx context.Context, guests []importer.Imported) error {
	conn, err := v.Open()
	if err != nil {
		return err
	}
	groups, err := guestadd.AwaitProtection(ctx, conn, guests, v.Progress())
	if err != nil || len(groups) == 0 {
		return err
	}
	return v.Answer("groups", groups, func() {
		for _, g := range groups {
			v.Screen.Printf("%s\n", g)
		}
	})
}

// adder returns an Adder that reads the files of this machine, and prints its progress.
func (v *localCommands) adder() (guestadd.Adder, error) {
	conn, err := v.Open()
	return guestadd.Adder{
		Conn:       conn,
		OnProgress: v.Progress(),
		OnAccepted: v.ShowAccepted,
	}, err
}
