package commands

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/cli/output"
)

func topicNames() (list []string) {
	for name := range output.Topics {
		list = append(list, name)
	}
	slices.Sort(list)
	return list
}

func (v *Runner) helpCommand(root *cobra.Command) *cobra.Command {
	return &cobra.Command{
		Use:   "help [TOPIC]",
		Short: "show help for a command or a topic",
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			list := topicNames()
			for _, c := range root.Commands() {
				if !c.Hidden {
					list = append(list, c.Name())
				}
			}
			return list, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return v.page(v.help(root))
			}
			if topic, ok := output.Topics[args[0]]; ok {
				return v.page(topic())
			}
			c, rest, err := root.Find(args)
			if err == nil && c != root && c.HasSubCommands() && len(rest) > 0 {
				return unknownCommand(c, rest[0], v.Prefix)
			}
			if err != nil || c == root || len(rest) > 0 {
				return unknownCommand(root, strings.Join(args, " "), v.Prefix)
			}
			return v.page(v.help(c))
		},
	}
}

// page prints a help text.
func (v *Runner) page(text string) error {
	return v.Answer("help", "help", text, func() { v.Screen.Print(text) })
}

// help returns the help text of c. For the root command, that is the overview of all commands.
func (v *Runner) help(c *cobra.Command) string {
	text := c.Short + "\n\n"
	if c.Long != "" {
		text += c.Long + "\n\n"
	}
	if !c.HasParent() {
		text = c.Short + "\n\n" + v.overview(c)
	} else {
		text += "usage: " + v.Prefix + usage(c) + "\n"
		for _, sub := range c.Commands() {
			text += fmt.Sprintf("  %-28s %s\n", sub.Use, sub.Short)
		}
	}
	if f := c.LocalFlags().FlagUsages(); f != "" {
		text += "\n" + f
	}
	if f := c.InheritedFlags().FlagUsages(); f != "" {
		text += "\n" + f
	}
	return text
}

// usage returns the usage line of c, including the names of its parent commands.
func usage(c *cobra.Command) string {
	return strings.TrimPrefix(c.CommandPath()+strings.TrimPrefix(c.Use, c.Name()), "bumpless ")
}

func (v *Runner) overview(root *cobra.Command) string {
	var text strings.Builder
	for _, g := range groups {
		var lines string
		for _, c := range root.Commands() {
			if c.IsAvailableCommand() && Group(cmp.Or(c.GroupID, string(Tools))) == g {
				lines += fmt.Sprintf("  %-18s %s\n", c.Use, c.Short)
			}
		}
		if g == Tools && v.Prefix == "" { // only the serial console has `exit`
			lines += fmt.Sprintf("  %-18s %s\n  %-18s %s\n", "help [TOPIC]", "show help for a command or a topic",
				"exit", "end the session; so does Ctrl-D")
		}
		if lines != "" {
			fmt.Fprintf(&text, "%s:\n%s\n", g, lines)
		}
	}
	fmt.Fprintf(&text, "Run `%shelp COMMAND` for details. Other help topics: %s\n", v.Prefix,
		strings.Join(topicNames(), ", "))
	return text.String()
}

// HelpOn returns the command line that shows the help of c.
func HelpOn(c *cobra.Command, prefix string) string {
	if !c.HasParent() {
		return prefix + "help"
	}
	return prefix + "help " + strings.TrimPrefix(c.CommandPath(), "bumpless ")
}
