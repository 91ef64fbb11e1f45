package commands

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

// simple is a command that sends one request and prints the response. table.go lists them.
//
// Each argument and each flag sets the request's field of the same name: GUEST sets Guest, and --keep-tpm sets KeepTPM.
// A request with the field DryRun or Reason always has that flag.
type simple struct {
	use         string // noun, verb and arguments, such as "alarm ack ID [SUBJECT]"
	short, long string
	call        call
	flags       map[string]string // the help text of each further flag, by name
	// confirm, if set, is a question about the first argument, %s. The user must type that argument, or pass --yes.
	confirm string
}

// call is an endpoint with the way to show its response.
type call struct {
	route   *api.Route
	request reflect.Value // an addressable struct
	// send sends the request, and shows the response.
	send func(ctx context.Context, v *Runner) error
}

// shows returns the call of e. kind names the response in JSON output, and format prints it as text.
func shows[In, Out any](e api.Endpoint[In, Out], kind string, format func(io.Writer, Out)) call {
	r := new(In)
	return call{e.Route, reflect.ValueOf(r).Elem(), func(ctx context.Context, v *Runner) error {
		out, err := Get(ctx, v, e, *r)
		if err != nil {
			return err
		}
		return v.Answer(kind, out, func() { format(v.Screen, out) })
	}}
}

// submits returns the call of an endpoint that changes the site.
func submits[In any](e api.Endpoint[In, api.Accepted]) call {
	r := new(In)
	return call{e.Route, reflect.ValueOf(r).Elem(), func(ctx context.Context, v *Runner) error {
		return Submit(ctx, v, e, *r)
	}}
}

// Get sends one request to the daemon, with a timeout of CallTimeout, and returns the response.
func Get[In, Out any](ctx context.Context, v *Runner, e api.Endpoint[In, Out], r In) (out Out, err error) {
	err = v.Call(ctx, func(ctx context.Context, conn api.Conn) error {
		out, err = e.Call(ctx, conn, r)
		return err
	})
	return out, err
}

// field returns the request's field for an argument or a flag, or the zero Value.
func (c call) field(name string) reflect.Value {
	name = strings.ReplaceAll(name, "-", "")
	return c.request.FieldByNameFunc(func(field string) bool { return strings.EqualFold(field, name) })
}

// addFlag declares the flag for a field of the request, which is a bool or a string.
func (c call) addFlag(flags *pflag.FlagSet, name, usage string) {
	if field := c.field(name).Addr().Interface(); c.field(name).Kind() == reflect.Bool {
		flags.BoolVar(field.(*bool), name, false, usage)
	} else {
		flags.StringVar(field.(*string), name, "", usage)
	}
}

// commonFlags has the help texts of the flags that mean the same in every command.
var commonFlags = map[string]string{
	"dry-run": "show what would happen, but change nothing",
	"reason":  fmt.Sprintf("reason for the history: a `text` of at most %d bytes", replicated.MaxText),
}

// argumentValues has a function for each argument whose possible values are in the status.
var argumentValues = map[string]func(api.Status) []string{"GUEST": GuestNames, "HOST": hostNames}

// command returns the command below its noun.
func (s simple) command(v *Runner) *cobra.Command {
	noun, use, _ := strings.Cut(s.use, " ")
	var names []string
	var fields []reflect.Value
	var required []Argument
	var values []func(api.Status) []string
	for _, word := range strings.Fields(use)[1:] {
		name := strings.Trim(word, "[]")
		names, values = append(names, name), append(values, argumentValues[name])
		fields = append(fields, s.call.field(name).Addr()) // a wrong name fails every test, not only this command
		if name == word {
			required = append(required, Argument{name, argumentValues[name]})
		}
	}
	c := &cobra.Command{
		Use: use, Short: s.short, Long: s.long, Args: AtMost(names...), ValidArgsFunction: v.Complete(values...),
	}
	for name, usage := range commonFlags {
		if s.call.field(name).IsValid() {
			s.call.addFlag(c.Flags(), name, usage)
		}
	}
	for name, usage := range s.flags {
		s.call.addFlag(c.Flags(), name, usage)
	}
	confirmed := s.confirm == ""
	if !confirmed {
		c.Flags().BoolVar(&confirmed, "yes", false, "do not ask for confirmation")
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := v.RequireArgs(c, args, required...); err != nil {
			return err
		}
		for i, arg := range args {
			fields[i].Elem().SetString(arg)
		}
		if !confirmed && !s.call.field("dry-run").Bool() {
			preview := func() error { return s.call.preview(c.Context(), v) }
			if err := v.confirmByName(c, fmt.Sprintf(s.confirm, args[0]), args[0], preview); err != nil {
				return err
			}
		}
		return s.call.send(c.Context(), v)
	}
	return Under(noun, Needs(s.call.route, c))
}

// preview sends the request as a dry run.
func (c call) preview(ctx context.Context, v *Runner) error {
	c.field("dry-run").SetBool(true)
	defer c.field("dry-run").SetBool(false)
	return c.send(ctx, v)
}
