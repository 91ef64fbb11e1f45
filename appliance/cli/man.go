package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"bumpless/appliance/cli/commands"
)

func (p Program) manCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "man FOLDER",
		Short:  "write a man page for each command (used by `make install`)",
		Hidden: true,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return commands.Misuse("man: pass the folder for the pages")
			}
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			return p.writeManPages(args[0], c.Root())
		},
	}
}

// roff escapes the characters that roff interprets within a line.
var roff = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`)

// writeManPages writes the pages of c and of its subcommands into dir.
func (p Program) writeManPages(dir string, c *cobra.Command) (err error) {
	var page strings.Builder
	text := func(s string) {
		for line := range strings.Lines(s) {
			// `\&` keeps a line that starts with a dot from being a request.
			page.WriteString(`\&` + roff.Replace(strings.TrimRight(line, " \n")) + "\n")
		}
	}
	number, _, _ := strings.Cut(p.Version, " ")
	fmt.Fprintf(&page, ".TH %s 1 \"\" \"Bumpless %s\"\n.SH NAME\n%s \\- %s\n.SH SYNOPSIS\n",
		strings.ToUpper(manName(c)), number, manName(c), roff.Replace(c.Short))
	if c.HasParent() {
		text(c.Parent().CommandPath() + " " + c.Use)
	} else {
		text(c.Name() + " COMMAND [FLAGS]")
	}
	if c.Long != "" {
		page.WriteString(".SH DESCRIPTION\n.nf\n")
		text(c.Long)
		page.WriteString(".fi\n")
	}
	if c.HasAvailableSubCommands() {
		page.WriteString(".SH COMMANDS\n")
	}
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			fmt.Fprintf(&page, ".TP\n.BR %s (1)\n", roff.Replace(manName(sub)))
			text(sub.Short)
			err = errors.Join(err, p.writeManPages(dir, sub))
		}
	}
	page.WriteString(".SH OPTIONS\n")
	for _, flags := range []*pflag.FlagSet{c.LocalFlags(), c.InheritedFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			if f.Hidden {
				return
			}
			value, usage := pflag.UnquoteUsage(f)
			fmt.Fprintf(&page, ".TP\n.B %s\n", roff.Replace(strings.TrimSpace("--"+f.Name+" "+value)))
			if !zeroDefaults[f.DefValue] {
				usage += " (default " + f.DefValue + ")"
			}
			text(usage)
		})
	}
	if c.HasParent() {
		fmt.Fprintf(&page, ".SH SEE ALSO\n.BR %s (1)\n", roff.Replace(manName(c.Parent())))
	}
	return errors.Join(err, os.WriteFile(filepath.Join(dir, manName(c)+".1"), []byte(page.String()), 0o644))
}

// zeroDefaults are the defaults of flags that a page does not mention.
var zeroDefaults = map[string]bool{"": true, "false": true, "0": true, "0s": true, "[]": true}

func manName(c *cobra.Command) string { return strings.ReplaceAll(c.CommandPath(), " ", "-") }
