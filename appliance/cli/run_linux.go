package cli

import (
	"log/slog"
	"slices"

	"github.com/spf13/cobra"

	"bumpless/appliance/cli/commands"
)

func (p Program) runCommand(t *target) *cobra.Command {
	level, format, silent := "info", "text", false
	c := &cobra.Command{
		Use:   "run --host NAME",
		Short: "run a host's daemon; guests keep running when it exits",
		Args:  commands.NoArgs,
		Long:  "--host NAME is required: it is this machine's name in the configuration.",
		RunE: func(c *cobra.Command, _ []string) error {
			if t.site != "" {
				return commands.Misuse("run: a daemon does not read a site file; "+
					"omit --site; on a new machine, run `bumpless site create NAME --defaults %s`", t.site)
			}
			if t.host == "" {
				return commands.Misuse("run: pass --host NAME, the name of this machine in the site")
			}
			handler, err := p.logTo(level, format)
			if err != nil {
				return err
			}
			return p.Run(c.Context(), RunOptions{
				HostFile:  t.hostFilePath(),
				Host:      t.host,
				NoConsole: silent,
				Log:       slog.New(handler),
			})
		},
	}
	c.Flags().StringVar(&level, "log-level", level, "debug, info, warn or error")
	c.Flags().StringVar(&format, "log-format", format, "text or json")
	c.Flags().BoolVar(&silent, "no-console", silent,
		"do not serve the configured serial console; an appliance serves it separately")
	return c
}

func (p Program) logTo(level, format string) (slog.Handler, error) {
	o := &slog.HandlerOptions{}
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, commands.Misuse("--log-level %q, want debug, info, warn or error", level)
	}
	o.Level = l
	switch format {
	case "text":
		return slog.NewTextHandler(p.Err, o), nil
	case "json":
		return slog.NewJSONHandler(p.Err, o), nil
	}
	return nil, commands.Misuse("--log-format %q, want text or json", format)
}

func (p Program) migratorCommand() *cobra.Command {
	// xen-pipe is started by xl
	return &cobra.Command{
		Use:    "migrator source|destination",
		Short:  "run the migration process of one side of a move (started by the daemon)",
		Hidden: true,
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || !slices.Contains([]string{"source", "destination", "xen-pipe"}, args[0]) {
				return commands.Misuse("migrator: run `bumpless migrator source` or `bumpless migrator destination`")
			}
			if status := p.Migrator(args[0], p.In, p.Out); status != 0 {
				return &commands.Ended{Status: status}
			}
			return nil
		},
	}
}
