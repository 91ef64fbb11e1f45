package commands

import (
	"cmp"
	"context"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

// testAlarms runs `alarms --test`. It ends with the exit status Failed if a channel has not passed.
func (v *Runner) testAlarms(ctx context.Context, r api.AlarmTestRequest) error {
	if !v.JSON && !r.DryRun {
		v.Screen.Printf("raising a test alarm on every channel; each alarm contact drops for 3 s\n")
	}
	return v.Call(ctx, func(ctx context.Context, b api.Conn) error {
		result, err := api.TestAlarms.Call(ctx, b, r)
		if err != nil {
			return err
		}
		if err := v.Answer("alarms", "test", result, func() { v.printAlarmTest(result, r.DryRun) }); err != nil {
			return err
		}
		if slices.ContainsFunc(result.Channels, func(c api.Channel) bool { return c.State.Bad() }) {
			return &Ended{Failed}
		}
		return nil
	})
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
