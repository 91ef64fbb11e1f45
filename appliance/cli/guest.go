package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/terminal"
	"bumpless/appliance/config"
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
}

const aboutFiles = `FILE is a guest definition in YAML (an entry of the configuration's guests), a libvirt XML file
(virsh dumpxml), or a SEAPATH inventory; - reads standard input.`

func (v *localCommands) addGuestCommand(t *target) *cobra.Command {
	var o commands.RequestFlags
	var f importFlags
	off := false
	c := &cobra.Command{
		Use:   "add FILE",
		Short: "add a guest to the site and start it",
		Long:  aboutFiles,
		Args:  commands.AtMost("FILE"),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("guest add: FILE is missing; run `%sguest add FILE`", v.Prefix)
			}
			file, err := readFile(t, args[0])
			if err != nil {
				return err
			}
			found, err := f.read(file, func() (config.Site, error) { return v.currentSite(c.Context()) })
			if err != nil {
				return err
			}
			dir := filepath.Dir(args[0])
			for _, one := range found {
				if err := v.printNotes(one.Notes); err != nil {
					return err
				}
				r := api.GuestRequest{Definition: one.YAML, File: file.name, Off: off, DryRun: o.DryRun}
				if importer.IsForeign(file.name, file.text) {
					// line numbers in errors refer to the converted text
					r.File = "definition converted from " + file.name
				}
				if err := v.expandDefinition(c.Context(), &r, dir); err != nil {
					return err
				}
				if err := v.makeDisks(c.Context(), r); err != nil {
					return err
				}
				if err := v.addGuest(c.Context(), r); err != nil {
					return err
				}
			}
			return nil
		},
	}
	f.add(c)
	c.Flags().BoolVar(&off, "off", false, "add the guest without starting it")
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "check that the servers could run the guest, but change nothing")
	return c
}

func (v *localCommands) addGuest(ctx context.Context, r api.GuestRequest) error {
	return commands.Submit(ctx, v.Runner, "guest", api.AddGuest, r)
}

// printNotes prints the notes of an import, if there are any.
func (v *localCommands) printNotes(notes []importer.Note) error {
	if len(notes) == 0 {
		return nil
	}
	return v.Answer("guest", "notes", notes, func() {
		for _, n := range notes {
			v.Screen.Printf("%s\n", n)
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

// read returns the guest definitions in from. It converts libvirt and SEAPATH files.
func (f importFlags) read(from file, loadSite func() (config.Site, error)) ([]importer.Text, error) {
	if !importer.IsForeign(from.name, from.text) {
		text, err := f.complete(from)
		return []importer.Text{{YAML: text}}, err
	}
	site, err := loadSite()
	if err != nil {
		return nil, err
	}
	list, err := importer.Import(from.name, from.text, f.only, importer.Options{
		Site:          site,
		BudgetMs:      f.budgetMs,
		Networks:      f.networks,
		Disks:         f.disks,
		PreferredHost: f.preferred,
	})
	if err != nil {
		return nil, &api.Refusal{Code: "malformed", Text: fmt.Sprintf("%s cannot be imported:\n%v", from.name, err)}
	}
	return list, nil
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
		Use:   "import FILE",
		Short: "convert a libvirt or SEAPATH file to a guest definition and print it",
		Long:  aboutFiles,
		Args:  commands.AtMost("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("guest import: FILE is missing; run `%sguest import FILE`", v.Prefix)
			}
			file, err := readFile(t, args[0])
			if err != nil {
				return err
			}
			list, err := f.read(file, t.load)
			if err != nil {
				return err
			}
			if !importer.IsForeign(file.name, file.text) {
				if err := checkDefinition(t, file.name, list[0].YAML); err != nil {
					return err
				}
			}
			for i, one := range list {
				d := map[string]any{"text": one.YAML, "notes": append([]importer.Note{}, one.Notes...)}
				err := v.Answer("guest", "definition", d, func() {
					if i > 0 {
						v.Screen.Print("---\n")
					}
					for _, n := range one.Notes {
						v.Screen.Printf("# %s\n", n)
					}
					v.Screen.Print(one.YAML)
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

// checkDefinition validates a guest definition against the configuration, without contacting the servers.
func checkDefinition(t *target, name, text string) error {
	site, err := t.load()
	if err != nil {
		return err
	}
	if _, err := site.ParseGuest(name, []byte(text), nil); err != nil {
		return &api.Refusal{Code: "malformed", Text: err.Error()}
	}
	return nil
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
