package commands

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/evidence/trail"
)

func (v *Runner) auditCommand() *cobra.Command {
	var r api.AuditRequest
	var since, until string
	c := &cobra.Command{
		Use:   "audit",
		Short: "list who did what on every host, and verify the audit trails",
		Long: "Lists the newest commands, logins, refusals and configuration changes, oldest first.\n" +
			"With --category alarm, it lists the changes of alarms instead.\n" +
			"The exit status is 1 if a trail is damaged or a host does not respond.\n" +
			"It needs the role SECAUD, SECADM or ENGINEER.",
		Args: NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			switch {
			case r.Limit < 0:
				return Misuse("history audit: --limit %d: want 0 or more", r.Limit)
			case r.Category != "" && !slices.Contains(trail.Categories, r.Category):
				return Misuse("history audit: --category %q: want one of %v", r.Category, trail.Categories)
			case r.Result != "" && !slices.Contains(trail.Results, r.Result):
				return Misuse("history audit: --result %q: want one of %v", r.Result, trail.Results)
			}
			if r.SinceMs, err = parseMoment("since", since, time.Now()); err != nil {
				return err
			}
			if r.UntilMs, err = parseMoment("until", until, time.Now()); err != nil {
				return err
			}
			conn, err := v.Open()
			if err != nil {
				return err
			}
			list, err := api.SearchSiteTrail(c.Context(), conn, r)
			if err == nil {
				err = v.Answer("audit", list, func() { output.PrintAudit(v.Screen, list) })
			}
			if err == nil && !list.Verified {
				return &Ended{Status: Failed}
			}
			return err
		},
	}
	f := c.Flags()
	f.StringVar(&r.User, "user", "", "only the entries of the user with this `name`")
	f.StringVar(&r.Guest, "guest", "", "only the entries about the guest with this `name`")
	f.StringVar(&r.Host, "on", "", "only the trail of this `host`")
	f.StringVar(&r.Action, "action", "", "only the actions that contain this `text`, such as guest/stop")
	f.StringVar((*string)(&r.Category), "category", "",
		"only this `kind`: access, command, backup, configuration, system, audit or alarm")
	f.StringVar((*string)(&r.Result), "result", "",
		"only this `outcome`: started, done, forwarded, cancelled, refused or failed")
	f.StringVar(&since, "since", "", "only from this `time` on: an age such as 2h or 30d, a UTC date, or RFC 3339")
	f.StringVar(&until, "until", "", "only up to this `time`")
	f.IntVar(&r.Limit, "limit", 100, "maximum number of entries; 0 means all")
	return Needs(api.ListAudit.Route, c)
}

// parseMoment returns the value of a flag in milliseconds since 1970, or 0 if it is empty.
func parseMoment(flag, text string, now time.Time) (int64, error) {
	if text == "" {
		return 0, nil
	}
	if days, err := strconv.ParseUint(strings.TrimSuffix(text, "d"), 10, 16); err == nil && text[len(text)-1] == 'd' {
		return now.AddDate(0, 0, -int(days)).UnixMilli(), nil
	}
	if age, err := time.ParseDuration(text); err == nil && age >= 0 {
		return now.Add(-age).UnixMilli(), nil
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if t, err := time.Parse(layout, text); err == nil {
			return t.UnixMilli(), nil
		}
	}
	return 0, Misuse("history audit: --%s %q: want an age such as 2h or 30d, or a time such as 2026-03-01 or "+
		"2026-03-01T14:05:00Z", flag, text)
}
