package console

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/config"
)

// commandSet is the set of commands that a session offers.
type commandSet interface {
	// run executes one command and returns its exit status.
	run(ctx context.Context, out Dialogue, words []string) int
	// completions returns the last word of line and its possible completions.
	completions(ctx context.Context, line string) (last string, list []string)
	// pastes returns a collector for the text that follows this command, or nil if the command takes no text.
	pastes(words []string) *pasted
}

// operator is the command set of a host that belongs to a site.
type operator struct{ backend api.Conn }

func (o operator) run(ctx context.Context, out Dialogue, words []string) int {
	return commands.Run(ctx, o.backend, out, words)
}

func (o operator) completions(ctx context.Context, line string) (string, []string) {
	return completions(ctx, o.backend, line)
}

func (operator) pastes([]string) *pasted { return nil }

// pasted collects the lines of a text, such as a certificate.
type pasted struct {
	words []string
	text  strings.Builder
}

// maxPasted is the maximum size of a pasted text, in bytes. It equals the size limit of a site file.
const maxPasted = 256 << 10

// add appends one line. After the closing line ".", it returns the command with the text as its last word.
func (p *pasted) add(line string, err error) ([]string, error) {
	switch {
	case err != nil:
		return nil, err
	case line == ".":
		return append(p.words, p.text.String()), nil
	case p.text.Len()+len(line) > maxPasted:
		return nil, fmt.Errorf("the text has more than %d bytes and is dropped", maxPasted)
	}
	p.text.WriteString(line + "\n")
	return nil, nil
}

// Command is a console command for the appliance itself, as opposed to a command for its site.
type Command struct {
	Use   string // the command's name, then its arguments
	Short string
	// Text is true if pasted lines follow the command. Run gets them as its last argument.
	Text bool
	Run  func(out io.Writer, args []string) error
	// Converse replaces Run for a command that asks questions. Ctrl-C cancels its context.
	Converse func(ctx context.Context, d Dialogue, args []string) error
}

func (c Command) name() string { return strings.Fields(c.Use)[0] }

// Call runs the command.
func (c Command) Call(ctx context.Context, d Dialogue, args []string) error {
	if c.Converse != nil {
		return c.Converse(ctx, d, args)
	}
	return c.Run(d, args)
}

// Around returns the command with a function that decides whether to call run, and sees its result.
func (c Command) Around(around func(args []string, run func() error) error) Command {
	inner := c
	c.Run, c.Converse = nil, func(ctx context.Context, d Dialogue, args []string) error {
		return around(args, func() error { return inner.Call(ctx, d, args) })
	}
	return c
}

// Appliance is the command set of an appliance. It has the machine's commands, and also the site's commands once a
// daemon runs.
type Appliance struct {
	Greeting, Prompt string
	Commands         []Command
	Backend          api.Conn // nil before the host belongs to a site
}

// ServeAppliance is like Serve, for an appliance. open returns the commands for a logged-in user. If login is nil, open
// gets the zero User.
func ServeAppliance(
	ctx context.Context, device string, baud int, login *Login, open func(config.User) Appliance, log *slog.Logger,
) {
	serveAgain(ctx, device, log, func(ctx context.Context) error {
		port, err := openSerial(device, baud)
		if err != nil {
			return fmt.Errorf("open %s: %w", device, err)
		}
		defer port.Close()
		return servePort(ctx, port, portSettings{
			login:   login,
			warning: func() string { return "" },
			offers: func(who config.User) offer {
				a := open(who)
				return offer{a.Greeting, a.Prompt, a}
			},
		})
	})
}

// find returns the command for a command line. The commands below `site` have a second word, because the daemon has
// other commands below it.
func (a Appliance) find(words []string) (Command, bool) {
	prefix := words[0]
	if prefix == "site" && len(words) > 1 {
		prefix += " " + words[1]
	}
	i := slices.IndexFunc(a.Commands, func(c Command) bool { return strings.HasPrefix(c.Use+" ", prefix+" ") })
	if i < 0 {
		return Command{}, false
	}
	return a.Commands[i], true
}

func (a Appliance) run(ctx context.Context, out Dialogue, words []string) int {
	c, ok := a.find(words)
	switch {
	case ok && c.Use == c.name() && !c.Text && len(words) > 1: // such as `reboot host-b`, typed at host-a
		fmt.Fprintf(out, "not done: %s acts on this machine, and takes no argument\n", c.Use)
		return commands.Misused
	case slices.Equal(words, []string{"help", "machine"}):
		a.machineHelp(out)
		return commands.Done
	case ok:
		if err := c.Call(ctx, out, words[1:]); err != nil {
			fmt.Fprintf(out, "not done: %v\n", err)
			return commands.Failed
		}
		return commands.Done
	case words[0] == "help" && (len(words) == 1 || a.Backend == nil):
		a.help(ctx, out)
		return commands.Done
	case a.Backend != nil:
		return commands.Run(ctx, a.Backend, out, words)
	}
	fmt.Fprintf(out, "no command %q; `help` lists them\n", words[0])
	return commands.Misused
}

func (a Appliance) help(ctx context.Context, out io.Writer) {
	if a.Backend != nil {
		commands.Run(ctx, a.Backend, out, []string{"help"})
		if commands.BriefHelp(commands.RoleAt(a.Backend)) {
			fmt.Fprint(out, "\n`help machine` lists the commands for this machine, such as `log` and `reboot`.\n")
			return
		}
		fmt.Fprint(out, "\nCommands for this machine:\n")
	}
	a.machineHelp(out)
}

func (a Appliance) machineHelp(out io.Writer) {
	for _, c := range a.Commands {
		fmt.Fprintf(out, "  %-26s %s\n", c.Use, c.Short)
	}
}

func (a Appliance) pastes(words []string) *pasted {
	if c, ok := a.find(words); ok && c.Text {
		return &pasted{words: words}
	}
	return nil
}

func (a Appliance) completions(ctx context.Context, line string) (last string, list []string) {
	if a.Backend != nil {
		last, list = completions(ctx, a.Backend, line)
	}
	if strings.Contains(line, " ") {
		return last, list
	}
	for _, c := range append(a.Commands, Command{Use: "help"}) {
		if strings.HasPrefix(c.name(), line) && !slices.Contains(list, c.name()) {
			list = append(list, c.name())
		}
	}
	return line, list
}
