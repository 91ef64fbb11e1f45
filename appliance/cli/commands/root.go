package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

// Root returns the tree of CLI commands, extended by the commands in extra. A command in extra may also add subcommands
// to an existing command; see merge.
func (v *Runner) Root(about string, extra ...*cobra.Command) *cobra.Command {
	root := &cobra.Command{
		Use:               "bumpless",
		Short:             about,
		SilenceErrors:     true,
		SilenceUsage:      true,
		Args:              cobra.ArbitraryArgs,
		RunE:              v.Family,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	root.PersistentFlags().BoolVar(&v.JSON, "json", false, "print JSON, one object on each line")
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return Misuse("%s; see `%s`", flagProblem(err), HelpOn(c, v.Prefix))
	})
	root.SetHelpFunc(func(c *cobra.Command, _ []string) {
		_ = v.page(v.help(c)) // cobra's help function cannot return an error
	})
	for _, c := range append(v.commands(), extra...) {
		if !c.Runnable() {
			c.Args, c.RunE = cobra.ArbitraryArgs, v.Family
		}
		merge(root, c)
	}
	root.SetHelpCommand(v.helpCommand(root))
	root.SetOut(v.Screen)
	root.SetErr(v.Screen)
	return root
}

// Family is the RunE function of a command that only groups subcommands.
func (v *Runner) Family(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return unknownCommand(c, args[0], v.Prefix)
	}
	return c.Help()
}

// strconvError matches the strconv error for a flag value of the wrong type.
var strconvError = regexp.MustCompile(`(?s)strconv\.(\w+): parsing .*`)

// expectedValues maps the name of a strconv function to a description of the values that it accepts.
var expectedValues = map[string]string{
	"ParseUint": "want a whole number of 0 or more",
	"ParseInt":  "want a whole number",
	"ParseBool": "want true or false",
}

// flagProblem returns the text of a flag error, with strconv's parse errors reworded in plain language.
func flagProblem(err error) string {
	m := strconvError.FindStringSubmatch(err.Error())
	if m == nil {
		return err.Error()
	}
	return strings.Replace(err.Error(), m[0], cmp.Or(expectedValues[m[1]], "wrong type of value"), 1)
}

// unknownCommand returns the usage error for an unknown command. It suggests similar commands.
func unknownCommand(root *cobra.Command, name, prefix string) error {
	root.SuggestionsMinimumDistance = 2
	var near []string
	for _, noun := range root.Commands() { // the user may have left out the noun
		if verb, _, err := noun.Find([]string{name}); err == nil && verb != noun {
			near = append(near, "`"+prefix+path(verb)+"`")
		}
	}
	if len(near) == 0 {
		near = root.SuggestionsFor(name)
	}
	if len(near) > 0 {
		return Misuse("no command %q; did you mean %s?", name, strings.Join(near, " or "))
	}
	var names []string
	for _, c := range root.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	return Misuse("no command %q; there are %s (see `%s`)", name, strings.Join(names, ", "), HelpOn(root, prefix))
}

// Execute runs one command and returns its exit status. Errors go to errs, with
// --json to the screen.
func (v *Runner) Execute(ctx context.Context, root *cobra.Command, args []string, errs *output.Screen) int {
	guard(root)
	root.SetArgs(args)
	root.InitDefaultHelpCmd()
	c, _, _ := root.Find(args) // executing it reports an unknown command
	v.Screen.Command, _, _ = strings.Cut(path(c), " ")
	err := root.ExecuteContext(ctx)
	if err == nil {
		return Done
	}
	// Parsing may have stopped at an invalid flag before it reached --json.
	v.JSON = v.JSON || slices.Contains(args, "--json")
	return v.Report(err, errs)
}

// Run executes one command of the serial console and returns its exit status. It discards the command's output once ctx
// has ended.
func Run(ctx context.Context, backend api.Conn, out io.Writer, words []string) int {
	screen := &output.Screen{Out: untilCancelled{ctx, out}, Now: time.Now}
	v := &Runner{Screen: screen, Open: func() (api.Conn, error) { return backend, nil }}
	v.Role = func() string { return RoleAt(backend) }
	return v.Execute(ctx, v.Root("the operator's console of a Bumpless host"), words,
		&output.Screen{Out: out, Now: time.Now})
}

// untilCancelled is a writer that discards everything once ctx has ended.
type untilCancelled struct {
	ctx context.Context
	out io.Writer
}

func (u untilCancelled) Write(p []byte) (int, error) {
	if u.ctx.Err() != nil {
		return len(p), nil
	}
	return u.out.Write(p)
}

// flagLike matches a word that looks like a flag, also with the typographic dashes of pasted text.
var flagLike = regexp.MustCompile(`^[-‐‑‒–—−]+[a-zA-Z][^\s]*$`)

// guarded wraps a flag value and rejects a value that looks like a flag. The parser takes any next word as the value,
// so `host drain host-a --reason --dry-run` would really drain the host. guarded also rejects a flag that is repeated
// with a different value, unless the flag takes a list or a map.
type guarded struct {
	pflag.Value
	form  string // the placeholder that help shows for the value
	given bool
}

// takesMany reports whether the flag can be repeated to add values.
func (g *guarded) takesMany() bool {
	_, list := g.Value.(pflag.SliceValue)
	return list || strings.HasPrefix(g.Type(), "stringTo")
}

func (g *guarded) Set(text string) error {
	if g.Type() == "string" && flagLike.MatchString(text) {
		return fmt.Errorf("%s is a flag, not a value", text)
	}
	before := g.String()
	if err := g.Value.Set(text); err != nil {
		if strings.HasPrefix(g.Type(), "stringTo") {
			return fmt.Errorf("want %s", g.form)
		}
		if g.Type() == "duration" {
			return errors.New("want a duration such as 90s, 30m or 48h")
		}
		return err
	}
	if g.given && g.String() != before && !g.takesMany() {
		return fmt.Errorf("the flag is already set to %s", before)
	}
	g.given = true
	return nil
}

// guard wraps every flag of c and of its subcommands in a guarded.
func guard(c *cobra.Command) {
	one := func(f *pflag.Flag) {
		if _, done := f.Value.(*guarded); !done {
			form, _ := pflag.UnquoteUsage(f)
			f.Value = &guarded{Value: f.Value, form: form}
			f.DefValue = strings.TrimPrefix(f.DefValue, "[]") // hide the default of an empty list from help
		}
	}
	c.PersistentFlags().VisitAll(one)
	c.Flags().VisitAll(one)
	for _, sub := range c.Commands() {
		guard(sub)
	}
}
