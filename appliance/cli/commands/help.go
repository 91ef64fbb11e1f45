package commands

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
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
			if err != nil || c == root {
				return unknownCommand(root, strings.Join(args, " "), v.Prefix)
			}
			return v.page(v.help(c))
		},
	}
}

// page prints a help text.
func (v *Runner) page(text string) error {
	return v.Answer("help", text, func() { v.Screen.Print(text) })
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
		text += v.subcommands(c)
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
	return path(c) + strings.TrimPrefix(c.Use, c.Name())
}

// path returns the words that select c, such as "guest move".
func path(c *cobra.Command) string { return strings.TrimPrefix(c.CommandPath(), "bumpless ") }

// subcommands describes the subcommands of c that the user's role may use, and names the others.
func (v *Runner) subcommands(c *cobra.Command) (text string) {
	var others []string
	for _, sub := range c.Commands() {
		if effect := sub.Annotations[effectAnnotation]; effect != "" && !v.may(api.Effect(effect)) {
			others = append(others, sub.Name())
		} else if !sub.Hidden {
			text += fmt.Sprintf("  %-28s %s\n", sub.Use, sub.Short)
		}
	}
	if len(others) > 0 {
		text += "For other roles: " + strings.Join(others, ", ") + "\n"
	}
	return text
}

// overview lists the top-level commands by group.
func (v *Runner) overview(root *cobra.Command) string {
	var text strings.Builder
	var others []string
	brief := BriefHelp(v.role())
	for _, g := range groups {
		var lines string
		for name := range strings.FieldsSeq(g.names) {
			switch c, _, err := root.Find([]string{name}); {
			case err != nil || c == root || c.Hidden: // not at this console, or not on this system
			case brief && !g.operate:
				others = append(others, name)
			default:
				lines += fmt.Sprintf("  %-11s %s\n", name, c.Short)
			}
		}
		if lines != "" {
			fmt.Fprintf(&text, "%s:\n%s\n", g.title, lines)
		}
	}
	if len(others) > 0 {
		fmt.Fprintf(&text, "For engineers: %s\n", strings.Join(others, ", "))
	}
	fmt.Fprintf(&text, "Run `%shelp COMMAND` for details. Other help topics: %s\n", v.Prefix,
		strings.Join(topicNames(), ", "))
	if v.Prefix == "" { // the serial console
		text.WriteString("`exit` or Ctrl-D ends the session.\n")
	}
	return text.String()
}

// HelpOn returns the command line that shows the help of c.
func HelpOn(c *cobra.Command, prefix string) string {
	if !c.HasParent() {
		return prefix + "help"
	}
	return prefix + "help " + path(c)
}

// BriefHelp reports whether help only names the engineers' commands to a user with that role.
func BriefHelp(role string) bool { return role == api.Operator || role == api.Viewer }

// RoleAt returns the role of the user for whom a console's connection acts, or "".
func RoleAt(backend api.Conn) string {
	if conn, ok := backend.(interface{ Role() string }); ok {
		return conn.Role()
	}
	return ""
}
