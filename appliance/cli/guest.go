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
func (v *verbs) guestCommand(t *target) *cobra.Command {
	c := &cobra.Command{Use: "guest", Short: "add, change or remove a guest; take over one of libvirt or SEAPATH"}
	c.AddCommand(v.addGuestCommand(t), v.cloneGuestCommand(t), v.editGuestCommand(), v.importGuestCommand(t))
	return c
}

// importFlags are for files of other programs.
type importFlags struct {
	budgetMs    int
	networks    map[string]string
	disks, only string
	preferred   string
	flags       *pflag.FlagSet // which of them were given
}

func (f *importFlags) add(c *cobra.Command) {
	f.flags = c.Flags()
	c.Flags().StringVar(&f.preferred, "preferred-host", "", "`host` on which the guest should run, and whose images of its local disks count")
	c.Flags().IntVar(&f.budgetMs, "budget-ms", 300, "downtime budget of a guest whose file has none, in `ms`")
	c.Flags().StringToStringVar(&f.networks, "network", nil, "a bridge or network of the file, and the site's network in its place: `NAME=NETWORK`")
	c.Flags().StringVar(&f.disks, "disks", "", "`shared` if every server reaches the images by their paths, local if not; default: what their file systems say")
	c.Flags().StringVar(&f.only, "only", "", "this `guest` of an inventory alone")
}

const aboutFiles = `FILE is a definition in YAML (the fields of the site file's guests), libvirt's XML
(virsh dumpxml), or SEAPATH's inventory; - is standard input.`

func (v *verbs) addGuestCommand(t *target) *cobra.Command {
	var o commands.OrderFlags
	var f importFlags
	off := false
	c := &cobra.Command{Use: "add FILE", Short: "make a guest part of the site, and start it", Long: aboutFiles, Args: commands.AtMost("FILE"),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("guest add: FILE is missing; say `%sguest add FILE`", v.Prefix)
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
					r.File = "definition made of " + file.name // its lines are not the file's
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
		}}
	f.add(c)
	c.Flags().BoolVar(&off, "off", false, "do not start it")
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "ask each server whether it could run it, and do nothing")
	return c
}

func (v *verbs) addGuest(ctx context.Context, r api.GuestRequest) error {
	return commands.Submit(ctx, v.Verbs, "guest", api.AddGuest, r)
}

// printNotes of an import, if it has any.
func (v *verbs) printNotes(notes []importer.Note) error {
	if len(notes) == 0 {
		return nil
	}
	return v.Answer("guest", "notes", notes, func() {
		for _, n := range notes {
			v.Screen.Printf("%s\n", n)
		}
	})
}

// file that was read.
type file struct {
	name string
	text []byte
}

// maxDefinition bounds what is read: libvirt's XML of a large guest has 20 KiB.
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

// read a definition as it stands, or make it out of another program's file.
func (f importFlags) read(from file, loadSite func() (config.Site, error)) ([]importer.Text, error) {
	if !importer.IsForeign(from.name, from.text) {
		text, err := f.complete(from)
		return []importer.Text{{YAML: text}}, err
	}
	site, err := loadSite()
	if err != nil {
		return nil, err
	}
	list, err := importer.Import(from.name, from.text, f.only, importer.Options{Site: site, BudgetMs: f.budgetMs, Networks: f.networks, Disks: f.disks, PreferredHost: f.preferred})
	if err != nil {
		return nil, &api.Refusal{Code: "malformed", Text: fmt.Sprintf("%s cannot be taken as it is:\n%v", from.name, err)}
	}
	return list, nil
}

// complete a definition with what flags say. Those that translate another program's file are refused.
func (f importFlags) complete(from file) (text string, err error) {
	for _, name := range []string{"network", "disks", "only"} {
		if f.flags.Changed(name) {
			return "", commands.Misuse("guest: --%s is for files of libvirt and SEAPATH: %s is a definition, say it there", name, from.name)
		}
	}
	text = string(from.text)
	for _, one := range []struct{ flag, field, value string }{{"budget-ms", "budget_ms", strconv.Itoa(f.budgetMs)}, {"preferred-host", "preferred_host", f.preferred}} {
		if !f.flags.Changed(one.flag) {
			continue
		}
		if text, err = importer.AddField(text, one.field, one.value); err != nil {
			return "", commands.Misuse("guest: --%s: %s: %v", one.flag, from.name, err)
		}
	}
	return text, nil
}

func (v *verbs) importGuestCommand(t *target) *cobra.Command {
	var f importFlags
	c := &cobra.Command{Use: "import FILE", Short: "print the definition that a file of libvirt or SEAPATH becomes, and change nothing", Long: aboutFiles, Args: commands.AtMost("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("guest import: FILE is missing; say `%sguest import FILE`", v.Prefix)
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
		}}
	f.add(c)
	return c
}

// checkDefinition of a guest against the site file alone: the servers are not asked.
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

func (v *verbs) editGuestCommand() *cobra.Command {
	var o commands.OrderFlags
	c := &cobra.Command{Use: "edit GUEST [FILE]", Short: "change a guest's definition, in your editor or by a file", Args: commands.AtMost("GUEST", "FILE"), ValidArgsFunction: v.Complete(commands.GuestNames),
		Long: "Memory, disks and ports change when the guest is started anew (`bumpless restart`), the\nrest at once. The editor is $VISUAL, $EDITOR or vi.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.Need(c, args, commands.AGuest); err != nil {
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
				return v.Answer("guest", "accepted", api.Accepted{Text: "nothing was changed"}, func() { v.Screen.Printf("nothing was changed\n") })
			}
			r := api.GuestRequest{Guest: was.Guest, Definition: text, File: path, PrevIndex: was.Index, DryRun: o.DryRun}
			if err := v.expandDefinition(c.Context(), &r, dir); err != nil {
				return err
			}
			if err := commands.Submit(c.Context(), v.Verbs, "guest", api.EditGuest, r); err != nil {
				return err
			}
			if len(args) == 1 {
				return os.Remove(path)
			}
			return nil
		}}
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "say whether it could be done, and do nothing")
	return c
}
