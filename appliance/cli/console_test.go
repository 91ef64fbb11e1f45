package cli

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/cli/commands"
)

// localOnly lists the commands that the serial console lacks, with the local resource that each needs.
// Any other command belongs in package commands.
var localOnly = map[string]string{
	"config check":        "reads a site file",
	"backup extract":      "writes files",
	"backup keygen":       "writes the backup key",
	"site export":         "writes a file for another system",
	"site commission":     "writes the report",
	"site support-bundle": "writes the bundle",
	"completion":          "writes a script for the caller's shell",
	"config apply":        "reads a site file",
	"config edit":         "runs an editor",
	"doctor":              "inspects the machine that it runs on, also without a daemon",
	"history verify":      "reads exported records and a CA file",
	"migrator":            "is a child process of the daemon",
	"man":                 "writes files",
	"guest add":           "reads a definition file",
	"guest edit":          "runs an editor or reads a file",
	"disk upload":         "reads an image file",
	"pki init":            "writes the CA's key",
	"pki issue":           "writes files",
	"user add":            "reads a password from the caller's terminal",
	"user passwd":         "reads a password from the caller's terminal",
	"user login":          "stores a key on the caller's machine",
	"user logout":         "deletes a key on the caller's machine",
	"pki sign":            "needs the CA's key",
	"site join":           "writes this host's keys and host file, before it has a daemon",
	"site create":         "writes the CA and the host file, before the host has a daemon",
	"relay":               "is a process of its own, without a daemon",
	"relay rules":         "reads the socket of a local relay",
	"relay status":        "reads the socket of a local relay",
	"run":                 "is the daemon",
	"guest screen":        "listens on a local port for a VNC viewer",
	"site update":         "reads a bundle, and reaches each host with the caller's certificate",
	"version":             "prints the version of the local executable",
}

// paths returns the commands below c, such as "guest add". It omits commands that only group subcommands.
func paths(c *cobra.Command) (list []string) {
	for _, sub := range c.Commands() {
		if !sub.HasSubCommands() || sub.Use != sub.Name() {
			list = append(list, strings.TrimPrefix(sub.CommandPath(), "bumpless "))
		}
		list = append(list, paths(sub)...)
	}
	return list
}

func commandLineTree() *cobra.Command {
	v := &localCommands{&commands.Runner{Machine: true}}
	return v.Root("test", Program{}.commands(v, &target{})...)
}

func TestConsoleLacksOnlyLocalCommands(t *testing.T) {
	atConsole := paths(new(commands.Runner).Root("test"))
	missing := slices.DeleteFunc(paths(commandLineTree()), func(p string) bool { return slices.Contains(atConsole, p) })
	slices.Sort(missing)
	if want := slices.Sorted(maps.Keys(localOnly)); !slices.Equal(missing, want) {
		t.Errorf("the serial console lacks\n%q; want\n%q", missing, want)
	}
}

func TestHelpListsEveryTopLevelCommand(t *testing.T) {
	var help strings.Builder
	Program{Out: &help, Err: &help}.Main(t.Context(), []string{"help"})
	for _, c := range commandLineTree().Commands() {
		if !c.Hidden && !strings.Contains(help.String(), "\n  "+c.Name()+" ") {
			t.Errorf("help lacks the command %s: add it to a group", c.Name())
		}
	}
}

func TestAnOperatorsHelpIsShort(t *testing.T) {
	help := func(words ...string) string {
		var out strings.Builder
		v := &localCommands{&commands.Runner{
			Screen: screenOn(&out), Machine: true, Role: func() string { return api.Operator },
		}}
		v.Execute(t.Context(), v.Root("test", Program{}.commands(v, &target{})...), words, v.Screen)
		return out.String()
	}
	entry := regexp.MustCompile(`(?m)^  [a-z]`)
	var console strings.Builder
	commands.Run(t.Context(), new(apitest.Daemon).Mux().As(api.Caller{Role: api.Operator}), &console, []string{"help"})
	for where, text := range map[string]string{"on the command line": help("help"),
		"at the console": console.String()} {
		n := len(entry.FindAllString(text, -1))
		if t.Logf("%d commands in an OPERATOR's help %s", n, where); n > 12 || !strings.Contains(text, "config, ") {
			t.Errorf("help %s = %s; want at most 12 commands, and the names of the others", where, text)
		}
	}
	described, named, _ := strings.Cut(help("help", "host"), "For other roles:")
	if !strings.Contains(described, "drain HOST") || !strings.Contains(named, "confirm-off") {
		t.Errorf("help host describes %s and names %s; want drain described and confirm-off named", described, named)
	}
}
