package commands

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

func (v *Verbs) drillCommand() *cobra.Command {
	c := &cobra.Command{Use: "drill", Short: "try on the running site that it does what it promises; a signed record is kept", Args: cobra.ArbitraryArgs, RunE: v.Family,
		Long: "Refused unless redundancy is whole and each guest's partner is heard. `--dry-run` shows what\nwould happen, and the limits. Those that stop guests need the role ENGINEER.\n\nOn the command line, `drill verify --ca FILE --html PAGE FILE..` checks exported records offline."}
	for _, k := range []struct {
		use, about string
		names      func(api.Status) []string
	}{
		{"move GUEST", "the guest moves to another server and back", GuestNames},
		{"link HOST", "each LAN of the host is down for 10 s, one at a time", ServerNames},
		{"failover GUEST", "the guest's copy is killed, and started anew", GuestNames},
		{"power HOST", "the host's fence device switches it off, and on again", ServerNames},
		{"hang HOST", "the host's watchdog is not petted, and resets it", ServerNames},
	} {
		c.AddCommand(v.drillKind(k.use, k.about, k.names))
	}
	c.AddCommand(v.approveCommand(), v.noteCommand())
	return c
}

// approveCommand is for the second person, where the site demands one.
func (v *Verbs) approveCommand() *cobra.Command {
	var o OrderFlags
	var r api.ApproveRequest
	c := &cobra.Command{Use: "approve ID", Short: "approve a drill that another person has ordered, where drill_approval_s demands it", Args: AtMost("ID")}
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return Misuse("drill approve: ID is missing; `%sdrill` tells it to who orders one, and `%sstatus` shows it on the same host", v.Prefix, v.Prefix)
		}
		r.ID, r.DryRun = args[0], o.DryRun
		return v.Order(c.Context(), "drill", o, func(ctx context.Context, b api.Conn) (api.Accepted, api.ProgressRequest, error) {
			a, err := api.ApproveDrill.Call(ctx, b, r)
			return a, api.ProgressRequest{}, err
		})
	}
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "show what would begin, and approve nothing")
	return c
}

func (v *Verbs) drillKind(use, about string, names func(api.Status) []string) *cobra.Command {
	var r api.DrillRequest
	var target string
	c := &cobra.Command{Use: use, Short: about, ValidArgsFunction: v.Complete(names)}
	_, _ = fmt.Sscan(use, &r.Kind, &target) // both are there
	c.Args = AtMost(target)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := v.Need(c, args, Argument{target, names}); err != nil {
			return err
		}
		r.Target = args[0]
		return v.drill(c.Context(), r)
	}
	c.Flags().StringVar(&r.Reason, "reason", "", fmt.Sprintf("why, for the record; a `text` of at most %d bytes", replicated.MaxText))
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "show the steps and the limits, and do nothing")
	c.Flags().BoolVar(&r.Force, "force", false, "although a guest that stops has no partner (role ENGINEER)")
	return c
}

// drill orders one and follows it. It goes on when nobody does.
func (v *Verbs) drill(ctx context.Context, r api.DrillRequest) error {
	b, err := v.Open()
	if err != nil {
		return err
	}
	began := v.Screen.Now()
	var last api.DrillLine
	var told error
	err = r.Endpoint().Call(ctx, b, r, func(l api.DrillLine) {
		last = l
		if v.JSON {
			told = errors.Join(told, v.Screen.Emit("drill", "progress", l))
			return
		}
		v.Screen.Printf("%7.1f s  %s\n", v.Screen.Now().Sub(began).Seconds(), l.Text)
	})
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("no longer followed; the drill goes on, see `%srecords`", v.Prefix)
	case err != nil || told != nil:
		return errors.Join(err, told)
	case last.Outcome != "passed" && last.Outcome != "planned":
		return &Ended{Failed}
	}
	if last.Record != "" && !v.JSON {
		v.Screen.Printf("           record %s: `%srecords show %s`\n", last.Record, v.Prefix, last.Record)
	}
	return nil
}
