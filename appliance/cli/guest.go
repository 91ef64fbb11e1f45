package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/terminal"
	"bumpless/appliance/config"
	"bumpless/appliance/stationbus"
	"bumpless/appliance/vm/importer"
)

// guestCommand returns the guest commands that read local files or run an editor.
func (v *localCommands) guestCommand(t *target) *cobra.Command {
	c := &cobra.Command{Use: "guest", Short: "add, change or remove a guest, or import it from libvirt or SEAPATH"}
	c.AddCommand(v.addGuestCommand(t), v.cloneGuestCommand(t), v.editGuestCommand(), v.importGuestCommand(t))
	return c
}

// importFlags holds the flags that control the import of a libvirt or SEAPATH file.
type importFlags struct {
	budgetMs    int
	networks    map[string]string
	disks, only string
	preferred   string
	group, scd  string
	ieds        map[string]string
	flags       *pflag.FlagSet // to find out which flags the user has set
}

func (f *importFlags) add(c *cobra.Command) {
	f.flags = c.Flags()
	c.Flags().StringVar(&f.preferred, "preferred-host", "",
		"`host` on which the guest should run, and which has the current data of its local disks")
	c.Flags().IntVar(&f.budgetMs, "budget-ms", 300, "downtime budget in `ms`, for a guest whose file sets none")
	c.Flags().StringToStringVar(&f.networks, "network", nil,
		"map a bridge or network in the file to a network of the site: `NAME=NETWORK`")
	c.Flags().StringVar(&f.disks, "disks", "",
		"`shared` if every server reaches the disks by the same paths, otherwise local; "+
			"default: detected from their file systems")
	c.Flags().StringVar(&f.only, "only", "", "import only this `guest` from an inventory")
	c.Flags().StringVar(&f.group, "group", "", "make the guests partners in this redundancy `group`")
	c.Flags().StringVar(&f.scd, "scd", "", "supervise the streams that this SCL `file` lists for each guest's IED")
	c.Flags().StringToStringVar(&f.ieds, "ied", nil,
		"name a guest's IED in the SCL file, or none: `GUEST=IED`; default: the IED with its name or MAC address")
}

const aboutFiles = `FILE is a guest definition in YAML (an entry of the configuration's guests), a libvirt XML file
(virsh dumpxml), or a SEAPATH inventory; - reads standard input.`

// printNotes prints the notes of an import, if there are any.
func (v *localCommands) printNotes(m importer.Imported) error {
	if len(m.Notes) == 0 {
		return nil
	}
	return v.Answer("guest", "notes", m.Notes, func() {
		for _, n := range m.Notes {
			v.Screen.Printf("%s: %s\n", m.Guest.Name, n)
		}
	})
}

// file is the name and the content of an input file.
type file struct {
	name string
	text []byte
}

// maxDefinition is the maximum size of an input file, in bytes. The libvirt XML of a large guest has 20 KiB.
const maxDefinition = 256 << 10

func readFile(t *target, path string) (file, error) {
	return terminal.Interruptible(t.ctx, func() (file, error) {
		f := file{name: path}
		in := t.program.In
		if path != "-" {
			opened, err := os.Open(path)
			if err != nil {
				return f, commands.Misuse("%v", err)
			}
			defer opened.Close()
			in = opened
		}
		var err error
		if f.text, err = io.ReadAll(io.LimitReader(in, maxDefinition+1)); err == nil && len(f.text) > maxDefinition {
			err = commands.Misuse("%s has more than %d bytes", path, maxDefinition)
		}
		return f, err
	})
}

// readAll returns the guests that the files define, with the flags applied. It validates each guest against the site
// and the guests before it.
func (f importFlags) readAll(t *target, site config.Site, paths []string) (all []importer.Imported, err error) {
	if !slices.Contains([]string{"", config.DiskShared, config.DiskLocal}, f.disks) {
		return nil, commands.Misuse("guest: --disks %.40q: want shared or local", f.disks)
	}
	for _, path := range paths {
		from, err := readFile(t, path)
		if err != nil {
			return nil, err
		}
		list, err := f.read(from, site, t.host == "")
		if err != nil {
			return nil, err
		}
		all = append(all, list...)
	}
	if err := f.addStreams(all); err != nil {
		return nil, err
	}
	for _, m := range all {
		g := m.Guest
		g.Disks = slices.Clone(g.Disks)
		for _, c := range m.Copies { // two guests may be made from one image
			g.Disks[c.Disk].Path = fmt.Sprintf("/%s/%d", g.Name, c.Disk)
		}
		if g, err = site.ParseGuest("guest "+g.Name, g.YAML(), site.Guests); err != nil {
			return nil, commands.Refuse("malformed", "guest %s is not valid for this site:\n%v", m.Guest.Name,
				config.WithoutPositions(err))
		}
		site = site.WithGuest(g)
	}
	return all, nil
}

// read returns the guests that one file defines. It converts libvirt and SEAPATH files. onHost is true if this
// machine is a host of the site.
func (f importFlags) read(from file, site config.Site, onHost bool) ([]importer.Imported, error) {
	folder, err := filepath.Abs(filepath.Dir(from.name))
	if err != nil {
		return nil, err
	}
	if !importer.IsForeign(from.name, from.text) {
		text, err := f.complete(from)
		if err != nil {
			return nil, err
		}
		g, err := site.ParseGuest(from.name, []byte(text), site.Guests)
		if err == nil {
			g, err = stationbus.ExpandSCD(g, folder)
		}
		if err != nil {
			return nil, commands.Refuse("malformed", "%v", err)
		}
		return []importer.Imported{{Guest: g}}, nil
	}
	list, err := importer.Import(from.name, from.text, f.only, importer.Options{
		Site:          site,
		BudgetMs:      f.budgetMs,
		Networks:      f.networks,
		Disks:         f.disks,
		PreferredHost: f.preferred,
		Folder:        folder,
		OnServer:      onHost,
	})
	if err != nil {
		return nil, commands.Refuse("malformed", "%s cannot be imported:\n%v", from.name, err)
	}
	for n := range list {
		list[n].Guest.RedundancyGroup = f.group
	}
	return list, nil
}

// noIED is the value of --ied for a guest that publishes no streams.
const noIED = "none"

// addStreams gives each guest the streams of its IED in the file of --scd.
func (f importFlags) addStreams(guests []importer.Imported) error {
	for name := range f.ieds {
		if f.scd == "" {
			return commands.Misuse("guest: --ied needs --scd")
		}
		if !slices.ContainsFunc(guests, func(m importer.Imported) bool { return m.Guest.Name == name }) {
			return commands.Misuse("guest: --ied: the files define no guest named %.60q", name)
		}
	}
	if f.scd == "" {
		return nil
	}
	owners := map[string]string{} // guests, by their IEDs
	for n := range guests {
		m := &guests[n]
		ied, err := f.ieds[m.Guest.Name], error(nil)
		if ied == noIED {
			continue
		}
		if ied == "" {
			if ied, err = stationbus.FindIED(f.scd, m.Guest); err != nil {
				return commands.Refuse("malformed", "%v; pass --ied %[2]s=IED, or --ied %[2]s=none", err, m.Guest.Name)
			}
		}
		if other, taken := owners[ied]; taken {
			return commands.Refuse("malformed", "guests %s and %s both match IED %s: pass --ied GUEST=IED", other,
				m.Guest.Name, ied)
		}
		owners[ied] = m.Guest.Name
		before := len(m.Guest.Streams)
		m.Guest.Streams = append(m.Guest.Streams, config.Stream{SCD: f.scd, IED: ied, RatePerS: config.DefaultRatePerS})
		if m.Guest, err = stationbus.ExpandSCD(m.Guest, "."); err != nil {
			return commands.Refuse("malformed", "%v", err)
		}
		for _, s := range m.Guest.Streams[before:] {
			text := fmt.Sprintf("%s of IED %s is supervised", cmp.Or(s.GOOSE, s.SV), ied)
			m.Notes = append(m.Notes, importer.Note{Element: "stream", Text: text})
		}
	}
	return nil
}

// complete adds the values of the flags to a native definition. It rejects the flags that apply only to imports.
func (f importFlags) complete(from file) (text string, err error) {
	for _, name := range []string{"network", "disks", "only"} {
		if f.flags.Changed(name) {
			return "", commands.Misuse("guest: --%s is for files of libvirt and SEAPATH; "+
				"%s is a guest definition, so set the value in that file", name, from.name)
		}
	}
	text = string(from.text)
	for _, one := range []struct{ flag, field, value string }{
		{"budget-ms", "budget_ms", strconv.Itoa(f.budgetMs)},
		{"preferred-host", "preferred_host", f.preferred},
		{"group", "redundancy_group", f.group},
	} {
		if !f.flags.Changed(one.flag) {
			continue
		}
		if text, err = importer.AddField(text, one.field, one.value); err != nil {
			return "", commands.Misuse("guest: --%s: %s: %v", one.flag, from.name, err)
		}
	}
	return text, nil
}

func (v *localCommands) importGuestCommand(t *target) *cobra.Command {
	var f importFlags
	c := &cobra.Command{
		Use:   "import FILE...",
		Short: "convert libvirt or SEAPATH files to guest definitions, validate and print them",
		Long:  aboutFiles,
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("guest import: FILE is missing; run `%sguest import FILE`", v.Prefix)
			}
			site, err := t.load()
			if err != nil {
				return err
			}
			list, err := f.readAll(t, site, args)
			if err != nil {
				return err
			}
			for i, one := range list {
				text := string(one.Guest.YAML())
				d := map[string]any{"text": text, "notes": append([]importer.Note{}, one.Notes...)}
				err := v.Answer("guest", "definition", d, func() {
					if i > 0 {
						v.Screen.Print("---\n")
					}
					for _, n := range one.Notes {
						v.Screen.Printf("# %s\n", n)
					}
					v.Screen.Print(text)
				})
				if err != nil {
					return err
				}
			}
			return nil
		},
	}
	f.add(c)
	return c
}

func (v *localCommands) editGuestCommand() *cobra.Command {
	var o commands.RequestFlags
	c := &cobra.Command{
		Use:               "edit GUEST [FILE]",
		Short:             "change a guest's definition, in your editor or from a file",
		Args:              commands.AtMost("GUEST", "FILE"),
		ValidArgsFunction: v.Complete(commands.GuestNames),
		Long: "Changes to memory, disks and ports take effect at the guest's next start (`bumpless " +
			"restart`).\nOther changes take effect immediately. The editor is $VISUAL, $EDITOR or vi.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, commands.AGuest); err != nil {
				return err
			}
			var was api.GuestDefinition
			err := v.Call(c.Context(), func(ctx context.Context, b api.Conn) (err error) {
				was, err = api.GetDefinition.Call(ctx, b, api.GuestNameRequest{Guest: args[0]})
				return err
			})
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
				return v.Answer("guest", "accepted", api.Accepted{Text: "nothing was changed"}, func() {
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
			if err := commands.Submit(c.Context(), v.Runner, "guest", api.EditGuest, r); err != nil {
				return err
			}
			if len(args) == 1 {
				return os.Remove(path)
			}
			return nil
		},
	}
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "check the request, but change nothing")
	return c
}
