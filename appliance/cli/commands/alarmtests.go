package commands

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

func (v *Runner) testAlarmsCommand() *cobra.Command {
	var dryRun bool
	var duration time.Duration
	c := &cobra.Command{
		Use:   "test",
		Short: "send a test alarm through every channel",
		Args:  NoArgs,
		Long: "It raises the low alarm alarm.test, which reaches every channel of every host, and drops each\n" +
			"alarm contact for 3 s. Notify the control centre first. The exit status is 1 if a channel fails.",
		RunE: func(c *cobra.Command, _ []string) error {
			if duration < api.MinAlarmTest || duration > api.MaxAlarmTest {
				return Misuse("alarm test: --for must be %v to %v", api.MinAlarmTest, api.MaxAlarmTest)
			}
			return v.testAlarms(c.Context(), api.AlarmTestRequest{ForMs: duration.Milliseconds(), DryRun: dryRun})
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "list the channels, but send nothing")
	c.Flags().DurationVar(&duration, "for", api.DefaultAlarmTest, "the `duration` of the test alarm")
	return Needs(api.TestAlarms.Route, c)
}

// testAlarms runs `alarm test`. It ends with the exit status Failed if a channel has not passed.
func (v *Runner) testAlarms(ctx context.Context, r api.AlarmTestRequest) error {
	if !v.JSON && !r.DryRun {
		v.Screen.Printf("raising a test alarm on every channel; each alarm contact drops for 3 s\n")
	}
	result, err := Get(ctx, v, api.TestAlarms, r)
	if err != nil {
		return err
	}
	if err := v.Answer("test", result, func() { v.printAlarmTest(result, r.DryRun) }); err != nil {
		return err
	}
	if slices.ContainsFunc(result.Channels, func(c api.Channel) bool { return c.State.Bad() }) {
		return &Ended{Failed}
	}
	return nil
}

func (v *Runner) printAlarmTest(result api.AlarmTestResult, dryRun bool) {
	lasts := time.Duration(result.ForMs) * time.Millisecond
	if dryRun {
		v.Screen.Printf("would raise the alarm %s for %v, and drop each alarm contact for 3 s\n", api.AlarmTest, lasts)
	} else {
		v.Screen.Printf("the alarm %s %s stands for %v\n", api.AlarmTest, result.Subject, lasts)
	}
	if len(result.Channels) == 0 {
		v.Screen.Printf("no channel is configured, so no control centre learns of alarms\n")
		return
	}
	rows := [][]string{{"HOST", "CHANNEL", "STATE", "DETAIL"}}
	for _, c := range result.Channels {
		rows = append(rows, []string{c.Host, cmp.Or(c.Name, "-"), string(c.State), cmp.Or(c.Detail, "-")})
	}
	output.Table(v.Screen, rows)
}
