package cli

import (
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/terminal"
	"bumpless/appliance/config"
	"bumpless/appliance/flows/guestadd"
	"bumpless/appliance/vm/importer"
)

// guestCommand returns the guest commands that read local files or run an editor.
func (v *localCommands) guestCommand(t *target) *cobra.Command {
	return commands.Under("guest", v.addGuestCommand(t), v.editGuestCommand())
}

// importFlags holds the flags that control the import of a libvirt file.
type importFlags struct {
	guestadd.Import
	flags *pflag.FlagSet // to find out which flags the user has set
}

func (f *importFlags) add(c *cobra.Command) {
	f.flags = c.Flags()
	c.Flags().StringVar(&f.PreferredHost, "preferred-host", "",
		"`host` on which the guest should run, and which has the current data of its local disks")
	c.Flags().IntVar(&f.BudgetMs, "budget-ms", guestadd.DefaultBudgetMs,
		"downtime budget in `ms`, for a guest whose file sets none")
	c.Flags().StringToStringVar(&f.Networks, "network", nil,
		"map a bridge or network in the file to a network of the site: `NAME=NETWORK`")
	c.Flags().StringVar(&f.Disks, "disks", "",
		"`shared` if every server reaches the disks by the same paths, otherwise local; "+
			"default: detected from their file systems")
	c.Flags().StringVar(&f.Group, "group", "", "make the guests partners in this redundancy `group`")
	c.Flags().StringVar(&f.SCD, "scd", "", "supervise the streams that this SCL `file` lists for each guest's IED")
	c.Flags().StringArrayVar(&f.Set, "set", nil,
		"set a field of each guest's definition, such as restart_when_silent_ms=5000: `FIELD=VALUE`")
	c.Flags().StringToStringVar(&f.IEDs, "ied", nil,
		"name a guest's IED in the SCL file, or none: `GUEST=IED`; default: the IED with its name or MAC address")
}

const aboutFiles = `FILE is a guest definition in YAML (an entry of the configuration's guests), or a libvirt XML file
(virsh dumpxml); - reads standard input.`

// printNotes prints the notes of an import, if there are any.
func (v *localCommands) printNotes(m importer.Imported) error {
	if len(m.Notes) == 0 {
		return nil
	}
	return v.Answer("notes", m.Notes, func() {
		for _, n := range m.Notes {
			v.Screen.Printf("%s: %s\n", m.Guest.Name, n)
		}
	})
}

func readFile(t *target, path string) (guestadd.Source, error) {
	return terminal.Interruptible(t.ctx, func() (guestadd.Source, error) {
		in := t.program.In
		if path != "-" {
			opened, err := os.Open(path)
			if err != nil {
				return guestadd.Source{}, commands.Misuse("%v", err)
			}
			defer opened.Close()
			in = opened
		}
		return guestadd.ReadSource(path, in)
	})
}

// readAll returns the guests that the files define, with the flags applied.
func (f importFlags) readAll(t *target, site config.Site, paths []string) ([]importer.Imported, error) {
	var sources []guestadd.Source
	for _, path := range paths {
		from, err := readFile(t, path)
		if err != nil {
			return nil, err
		}
		sources = append(sources, from)
	}
	f.BudgetSet, f.OnHost = f.flags.Changed("budget-ms"), t.onHost()
	return f.Read(site, sources)
}

// printDefinition prints the definition that a guest would get.
func (v *localCommands) printDefinition(g config.Guest) error {
	d := api.GuestDefinition{Guest: g.Name, Text: string(g.YAML())}
	return v.Answer("definition", d, func() { v.Screen.Printf("---\n%s\n", d.Text) })
}

func (v *localCommands) editGuestCommand() *cobra.Command {
	var o commands.RequestFlags
	c := &cobra.Command{
		Use:               "edit GUEST [FILE]",
		Short:             "change a guest's definition, in your editor or from a file",
		Args:              commands.AtMost("GUEST", "FILE"),
		ValidArgsFunction: v.Complete(commands.GuestNames),
		Long: "Changes to memory, disks and ports take effect at the guest's next start " +
			"(`bumpless guest restart`).\nOther changes take effect immediately. The editor is $VISUAL, $EDITOR or vi.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, commands.AGuest); err != nil {
				return err
			}
			was, err := commands.Get(c.Context(), v.Runner, api.GetDefinition, api.GuestNameRequest{Guest: args[0]})
			if err != nil {
				return err
			}
			text, path, dir := "", "", "."
			if len(args) > 1 {
				path, dir = args[1], filepath.Dir(args[1])
				b, err := os.ReadFile(path)
				if err != nil {
					return commands.Misuse("guest edit: %v", err)
				}
				text = string(b)
			} else if text, path, err = terminal.Edit(c.Context(), was.Guest, was.Text); err != nil {
				return err
			}
			if text == was.Text {
				return v.Answer("accepted", api.Accepted{Text: "nothing was changed"}, func() {
					v.Screen.Printf("nothing was changed\n")
				})
			}
			r := api.GuestRequest{
				Guest:      was.Guest,
				Definition: text,
				File:       path,
				PrevIndex:  was.Index,
				DryRun:     o.DryRun,
			}
			if err := v.expandDefinition(c.Context(), &r, dir); err != nil {
				return err
			}
			if err := commands.Submit(c.Context(), v.Runner, api.EditGuest, r); err != nil {
				return err
			}
			if len(args) == 1 {
				return os.Remove(path)
			}
			return nil
		},
	}
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "check the request, but change nothing")
	return commands.Needs(api.EditGuest.Route, c)
}
