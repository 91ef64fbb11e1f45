package commands

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

func (v *Runner) listAlarmsCommand() *cobra.Command {
	var r api.AlarmsRequest
	c := &cobra.Command{
		Use:   "list",
		Short: "list the alarms of the site, with their consequences and remedies",
		Args:  NoArgs,
		Long: "Every host lists the same alarms, also without a quorum. Act on an urgent alarm now, on a high one\n" +
			"today, and on a low one at the next visit. An alarm that another one explains is hidden.",
		RunE: func(c *cobra.Command, _ []string) error {
			list, err := Get(c.Context(), v, api.ListAlarms, r)
			if err != nil {
				return err
			}
			return v.Answer("alarms", list.Alarms, func() { output.PrintAlarms(v.Screen, list) })
		},
	}
	c.Flags().BoolVar(&r.All, "all", false, "also list the hidden and the shelved alarms")
	return c
}

func (v *Runner) ackCommand() *cobra.Command {
	var r api.HandleAlarmsRequest
	c := v.handleAlarmCommand("ack", api.AcknowledgeAlarms, &r)
	c.Short = "acknowledge an alarm"
	c.Long = "A latched alarm ends when it is acknowledged. Any other alarm stays in the list until its\n" +
		"condition is gone. The next occurrence is a new alarm. " + c.Long
	c.Flags().BoolVar(&r.All, "all", false, "acknowledge every listed alarm")
	return c
}

func (v *Runner) shelveCommand() *cobra.Command {
	var r api.HandleAlarmsRequest
	var limit time.Duration
	c := v.handleAlarmCommand("shelve", api.ShelveAlarms, &r)
	c.Short = "take an alarm off the list for a limited time"
	c.Long = "--for and --reason are required. The alarm returns when the time is over, when it becomes more\n" +
		"pressing, or when it occurs again. " + c.Long
	c.Flags().DurationVar(&limit, "for", 0,
		"how long to shelve the alarm: a `duration` such as 30m or 8h, at most 168h")
	c.PreRunE = func(*cobra.Command, []string) error {
		if r.ForMs = limit.Milliseconds(); r.ForMs <= 0 || r.Reason == "" {
			return Misuse("alarm shelve: pass a time limit and a reason, "+
				"as in `%salarm shelve ID --for 8h --reason TEXT`",
				v.Prefix)
		}
		return nil
	}
	return c
}

func (v *Runner) unshelveCommand() *cobra.Command {
	c := v.handleAlarmCommand("unshelve", api.UnshelveAlarms, new(api.HandleAlarmsRequest))
	c.Short = "return a shelved alarm to the list"
	return c
}

// handleAlarmCommand returns a command that sends r for the alarms that its arguments name.
func (v *Runner) handleAlarmCommand(
	name string, e api.Endpoint[api.HandleAlarmsRequest, api.Accepted], r *api.HandleAlarmsRequest,
) *cobra.Command {
	c := &cobra.Command{
		Use:               name + " ID [SUBJECT]",
		Long:              "Without SUBJECT, the command applies to every\nalarm with that ID. It needs a quorum.",
		Args:              AtMost("ID", "SUBJECT"),
		ValidArgsFunction: v.Complete(alarmIDs, alarmSubjects),
		RunE: func(c *cobra.Command, args []string) error {
			if r.All == (len(args) > 0) {
				if r.All {
					return Misuse("alarm %s: pass ID or --all, not both", name)
				}
				return Misuse("alarm %s: ID is missing; `%salarm list --all` lists the alarms", name, v.Prefix)
			}
			args = append(args, "", "")
			r.ID, r.Subject = api.AlarmID(args[0]), args[1]
			return Submit(c.Context(), v, e, *r)
		},
	}
	c.Flags().StringVar(&r.Reason, "reason", "", "reason for the history: a `text` of at most 200 bytes")
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "show what would happen, but change nothing")
	return Needs(e.Route, c)
}

func alarmIDs(s api.Status) (ids []string) {
	for _, a := range s.Alarms {
		ids = append(ids, string(a.ID))
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func alarmSubjects(s api.Status) (subjects []string) {
	for _, a := range s.Alarms {
		if a.Subject != (api.Subject{}) {
			subjects = append(subjects, a.Subject.String())
		}
	}
	slices.Sort(subjects)
	return slices.Compact(subjects)
}

// checkTimeout is shorter than the 10 s after which monitoring systems end a plug-in.
const checkTimeout = 8 * time.Second

// check prints the state of the site in one line, and ends with the exit status of a monitoring plug-in.
func (v *Runner) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var s api.Status
	err := v.Call(ctx, func(ctx context.Context, b api.Conn) (err error) {
		s, err = v.Status(ctx, b)
		return err
	})
	result := output.CheckOf(s, err)
	if err := v.Answer("check", result, func() { v.Screen.Printf("%s\n", result) }); err != nil {
		return &Ended{output.CheckUnknown}
	}
	if result.ExitStatus != output.CheckOK {
		return &Ended{result.ExitStatus}
	}
	return nil
}
