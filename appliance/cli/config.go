package cli

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/terminal"
	"bumpless/appliance/config"
	"bumpless/appliance/flows/guestadd"
	"bumpless/appliance/host/input"
	"bumpless/appliance/stationbus"
)

func (v *localCommands) applyConfigCommand(t *target) *cobra.Command {
	var f commands.ConfigFlags
	c := &cobra.Command{
		Use:   "apply FILE",
		Short: "replace the configuration with a site file; - reads standard input",
		Long: "It validates the file and shows the differences first. The change takes effect on all hosts without\n" +
			"a restart. Applying the same file again changes nothing.",
		Args: commands.AtMost("FILE"),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("config apply: FILE is missing; run `bumpless config apply FILE`")
			}
			site, err := readFile(t, args[0])
			if err != nil {
				return err
			}
			return v.applyConfig(c.Context(), f, site, filepath.Dir(args[0]))
		},
	}
	f.Add(c)
	return commands.Needs(api.ApplyConfig.Route, c)
}

func (v *localCommands) editConfigCommand() *cobra.Command {
	var f commands.ConfigFlags
	c := &cobra.Command{
		Use:   "edit",
		Short: "change the configuration in your editor",
		Long:  "The editor is $VISUAL, $EDITOR or vi. If the change is refused, your text stays in a file.",
		Args:  commands.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			current, err := v.Config(c.Context())
			if err != nil {
				return err
			}
			if err := v.mayApplyConfig(c.Context(), current); err != nil {
				return err
			}
			text, path, err := terminal.Edit(c.Context(), "site", current.Text)
			if err != nil {
				return err
			}
			f.Base = current.Revision // also if the user has deleted the revision line
			if err := v.applyConfig(c.Context(), f, guestadd.Source{Name: path, Text: []byte(text)}, "."); err != nil {
				if !v.JSON {
					v.Screen.Printf("your text is in %s\n", path)
				}
				return err
			}
			return os.Remove(path)
		},
	}
	f.Add(c)
	return commands.Needs(api.ApplyConfig.Route, c)
}

// mayApplyConfig returns the daemon's refusal if the user's role cannot change the configuration, so that the user
// does not edit in vain. It ignores other errors, because the edit may be what corrects them.
func (v *localCommands) mayApplyConfig(ctx context.Context, current api.Config) error {
	err := v.Call(ctx, func(ctx context.Context, conn api.Conn) error {
		r := api.ApplyConfigRequest{Text: current.Text, ConfigOptions: api.ConfigOptions{DryRun: true}}
		_, err := api.ApplyConfig.Call(ctx, conn, r)
		return err
	})
	if refusal := (*api.Refusal)(nil); errors.As(err, &refusal) && refusal.Code == "permission-denied" {
		return err
	}
	return nil
}

// applyConfig submits a site file. Relative paths of SCL files start at dir.
func (v *localCommands) applyConfig(
	ctx context.Context, f commands.ConfigFlags, from guestadd.Source, dir string,
) error {
	site, err := config.Parse(from.Name, from.Text)
	if err != nil {
		return api.Refusef("malformed", "%v", err)
	}
	r := api.ApplyConfigRequest{Text: string(from.Text), File: from.Name}
	if slices.ContainsFunc(site.Guests, refersToSCD) {
		if site, err = expandSCD(site, dir); err != nil {
			return api.Refusef("malformed", "%v", err)
		}
		r.Text, r.File = string(site.YAML()), from.Name+" (with the streams of its SCL files)"
	}
	prepare := func(ctx context.Context) error { return v.makeDisksOfNewGuests(ctx, site) }
	return v.ChangeConfig(ctx, f, prepare,
		func(ctx context.Context, conn api.Conn, o api.ConfigOptions) (api.ConfigResult, error) {
			r.ConfigOptions = o
			return api.ApplyConfig.Call(ctx, conn, r)
		})
}

// makeDisksOfNewGuests creates the disks that come from an image, as `guest add` does.
func (v *localCommands) makeDisksOfNewGuests(ctx context.Context, site config.Site) error {
	old, err := v.currentSite(ctx)
	if err != nil {
		return err
	}
	for _, g := range site.Guests {
		if _, known := old.Guest(g.Name); known || !g.HasImages() {
			continue
		}
		conn, err := v.Open()
		if err != nil {
			return err
		}
		r := api.ImageRequest{Definition: string(g.YAML())}
		if err := commands.Perform(ctx, v.Runner, conn, api.CreateDisks, r); err != nil {
			return err
		}
	}
	return nil
}

// currentSite asks the daemon for the configuration.
func (v *localCommands) currentSite(ctx context.Context) (config.Site, error) {
	c, err := v.Config(ctx)
	if err != nil {
		return config.Site{}, err
	}
	return c.Site()
}

func refersToSCD(g config.Guest) bool {
	return slices.ContainsFunc(g.Streams, func(s config.Stream) bool { return s.SCD != "" })
}

// expandSCD reads the SCL files that the site's guests refer to. Relative paths start at dir.
func expandSCD(site config.Site, dir string) (config.Site, error) {
	for _, g := range site.Guests {
		expanded, err := stationbus.ExpandSCD(g, input.Files{}, dir)
		if err != nil {
			return site, err
		}
		site = site.WithGuest(expanded)
	}
	return site, nil
}

// expandDefinition replaces the references to SCL files in the request's guest definition by their
// streams. Relative paths start at dir.
func (v *localCommands) expandDefinition(ctx context.Context, r *api.GuestRequest, dir string) error {
	if !strings.Contains(r.Definition, "scd") {
		return nil
	}
	site, err := v.currentSite(ctx)
	if err != nil {
		return err
	}
	g, err := site.ParseGuest(r.File, []byte(r.Definition), site.WithoutGuest(r.Guest).Guests)
	if err == nil {
		g, err = stationbus.ExpandSCD(g, input.Files{}, dir)
	}
	if err != nil {
		return api.Refusef("malformed", "%v", err)
	}
	r.Definition, r.File = string(g.YAML()), r.File+" (with the streams of its SCL files)"
	return nil
}
