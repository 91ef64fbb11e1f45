package output

import (
	"fmt"
	"io"
	"strings"
	"time"

	"bumpless/appliance/api"
)

// PrintAlarms prints each alarm with its state, its consequence and its remedy.
func PrintAlarms(w io.Writer, list api.AlarmList) {
	if len(list.Alarms) == 0 {
		fmt.Fprintln(w, "no alarms")
	}
	for i, a := range list.Alarms {
		if i > 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "%s\n  %s\n", alarmHeading(a), alarmText(a))
		if kind := a.ID.Type(); kind.Remedy != "" {
			fmt.Fprintf(w, "  consequence: %s\n  remedy: %s\n", kind.Consequence, kind.Remedy)
		}
		if m := a.Acknowledged; m != nil {
			fmt.Fprintf(w, "  acknowledged %s\n", handlingText(m))
		} else if a.Latched {
			fmt.Fprintf(w, "  it stands until `bumpless alarm ack %s`\n", a.Key())
		}
		if m := a.Shelved; m != nil {
			fmt.Fprintf(w, "  shelved until %s, %s\n", dateTime(m.UntilMs), handlingText(m))
		}
	}
	printSuppressed(w, list.Hidden, list.Shelved)
}

// alarmText returns the text of an alarm, which describes the past if the alarm is clearing.
func alarmText(a api.Alarm) string {
	if a.Clearing {
		return "no longer observed: " + a.Text
	}
	return a.Text
}

func dateTime(ms int64) string { return time.UnixMilli(ms).Format(time.DateTime) }

func handlingText(m *api.Handling) string {
	return strings.TrimSuffix(fmt.Sprintf("by %s at %s: %s", m.By, dateTime(m.AtMs), m.Reason), ": ")
}

// alarmHeading returns the priority, name, start and state of an alarm.
func alarmHeading(a api.Alarm) string {
	var states []string
	add := func(applies bool, format string, args ...any) {
		if applies {
			states = append(states, fmt.Sprintf(format, args...))
		}
	}
	add(a.Unknown, "state unknown: its host does not answer")
	add(a.Clearing, "clearing")
	add(a.Latched, "latched")
	add(a.Count > 1, "%d times", a.Count)
	add(a.Acknowledged != nil, "acknowledged")
	add(a.Shelved != nil, "shelved")
	add(a.HiddenBy != "", "hidden by %s", a.HiddenBy)
	add(a.Hides > 0, "hides %d", a.Hides)
	text := fmt.Sprintf("%s %s, since %s", a.Priority, a.Key(), dateTime(a.SinceMs))
	if len(states) > 0 {
		text += " (" + strings.Join(states, ", ") + ")"
	}
	return text
}

func printSuppressed(w io.Writer, hidden, shelved int) {
	if hidden+shelved > 0 {
		fmt.Fprintf(w, "alarms not shown: %d hidden, %d shelved; see `bumpless alarm list --all`\n", hidden, shelved)
	}
}

// The exit statuses of a monitoring plug-in (Monitoring Plugins Development Guidelines, "Plugin Return Codes").
const (
	CheckOK       = 0
	CheckWarning  = 1
	CheckCritical = 2
	CheckUnknown  = 3
)

// Check is the result of `status --check`.
type Check struct {
	State      string `json:"state"` // OK, WARNING, CRITICAL or UNKNOWN
	ExitStatus int    `json:"exit_status"`
	Text       string `json:"text"`
	// Alarms counts the listed alarms by priority. It is empty if the daemon did not answer.
	Alarms map[api.Priority]int `json:"alarms,omitempty"`
}

// CheckOf returns the result for a daemon's status, or for the error of the request. Acknowledged alarms count, because
// their conditions still exist.
func CheckOf(s api.Status, err error) Check {
	c := Check{ExitStatus: CheckUnknown}
	switch {
	case err != nil:
		c.Text = "no status from the daemon: " + api.ErrorText(err)
	case len(s.Alarms) > 0:
		c.ExitStatus, c.Text = CheckWarning, fmt.Sprintf("site %s: %s: %s", s.Site, s.Alarms[0].Key(), s.Alarms[0].Text)
		if more := len(s.Alarms) - 1; more > 0 {
			c.Text += fmt.Sprintf(" (and %d more)", more)
		}
	case s.Index == 0:
		c.Text = "host " + s.Host + " has no cluster state yet"
	default:
		c.ExitStatus, c.Text = CheckOK, "site "+s.Site+" has no alarms"
	}
	if err == nil {
		c.Alarms = map[api.Priority]int{}
		for _, p := range api.Priorities {
			c.Alarms[p] = 0
		}
		for _, a := range s.Alarms {
			c.Alarms[a.Priority]++
		}
	}
	if c.Alarms[api.PriorityUrgent] > 0 {
		c.ExitStatus = CheckCritical
	}
	c.State = []string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[c.ExitStatus]
	return c
}

// String returns the one line that a plug-in prints. The counts follow the bar as performance data.
func (c Check) String() string {
	line := "BUMPLESS " + c.State + " - " + strings.Join(strings.Fields(strings.ReplaceAll(c.Text, "|", "/")), " ")
	if c.Alarms != nil {
		line += " |"
		for _, p := range api.Priorities {
			line += fmt.Sprintf(" %s=%d", p, c.Alarms[p])
		}
	}
	return line
}
