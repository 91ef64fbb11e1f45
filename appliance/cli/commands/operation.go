package commands

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

func (v *Runner) operationCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "operation",
		Short: "list, watch or cancel moves, drains, drills, backups and restores",
		Long: "An operation continues if you press Ctrl-C or lose the connection. Name it by its ID, or by its guest\n" +
			"or host. Apart from moves and drains, you see only the operations that your role may begin.",
		Args: cobra.ArbitraryArgs,
		RunE: v.Family,
	}
	list := &cobra.Command{
		Use:   "list",
		Short: "list the operations in progress, and those that have ended last",
		Args:  NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			l, err := Get(c.Context(), v, api.ListOperations, api.Nothing{})
			if err != nil {
				return err
			}
			return v.Answer("operations", l, func() { output.PrintOperations(v.Screen, l) })
		},
	}
	watch := v.onOperation("watch", "show the progress and the result of an operation",
		func(ctx context.Context, id string) error {
			b, err := v.Open()
			if err != nil {
				return err
			}
			return v.watch(ctx, b, id)
		})
	var o RequestFlags
	cancel := v.onOperation("cancel", "cancel an operation", func(ctx context.Context, id string) error {
		return Submit(ctx, v, api.CancelOperation, api.CancelRequest{ID: id, Reason: o.Reason, DryRun: o.DryRun})
	})
	cancel.Long = "A cancelled move leaves the guest running on its host, and a cancelled drain returns the host to\n" +
		"service. It is too late once a move has stopped its guest, or a drill has begun its first step."
	o.Add(cancel, false)
	c.AddCommand(list, watch, cancel)
	return c
}

// onOperation returns a command whose argument selects an operation.
func (v *Runner) onOperation(verb, short string, run func(ctx context.Context, id string) error) *cobra.Command {
	const argument = "ID|GUEST|HOST"
	return &cobra.Command{
		Use:               verb + " " + argument,
		Short:             short,
		Args:              AtMost(argument),
		ValidArgsFunction: v.Complete(func(s api.Status) []string { return append(GuestNames(s), ServerNames(s)...) }),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 || args[0] == "" {
				return Misuse("operation %s: %s is missing; see `%soperation list`", verb, argument, v.Prefix)
			}
			return run(c.Context(), args[0])
		},
	}
}

// Perform begins an operation through b, or makes its dry run, and prints its progress and its result.
func Perform[In any](ctx context.Context, v *Runner, b api.Conn, w api.Work[In], r In) error {
	return v.Follow(func(onLine func(api.Progress)) error { return w.Call(ctx, b, r, onLine) })
}

// watch prints the progress and the result of the operation that id selects.
func (v *Runner) watch(ctx context.Context, b api.Conn, id string) error {
	return v.Follow(func(onLine func(api.Progress)) error { return api.Follow(ctx, b, id, onLine) })
}

// Follow prints the lines that run reports. It returns run's error, or only its exit status if a line has shown it.
func (v *Runner) Follow(run func(onLine func(api.Progress)) error) error {
	f := output.NewFollower(v.Screen, v.JSON)
	err := run(f.Update)
	printErr := f.End()
	if f.Record() != "" && !v.JSON {
		v.Screen.Printf("           record %s: `%shistory records %[1]s`\n", f.Record(), v.Prefix)
	}
	if stopped, ok := errors.AsType[*api.WatchError](err); ok {
		return errors.New(stopped.Text(v.Prefix))
	}
	if err != nil && f.ShowedFailure() {
		status, _ := classifyError(err)
		return &Ended{status}
	}
	return cmp.Or(err, printErr)
}

// Progress returns a function that prints the steps of work that this machine directs. It prints no JSON.
func (v *Runner) Progress() func(api.Progress) {
	if v.JSON {
		return func(api.Progress) {}
	}
	return output.NewFollower(v.Screen, false).Update
}
