package syslog

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/frontend/feed"
)

// The facilities and severities that Bumpless uses (RFC 5424, 6.2.1).
const (
	daemons, logAudit = 3, 13

	critical, failure, warning, notice, informational, debug = 2, 3, 4, 5, 6, 7
)

// enterprise qualifies the names of structured data. RFC 5612 reserves this number for documentation, and the project
// has no number of its own yet.
const enterprise = "32473"

// message is one syslog message.
type message struct {
	facility, severity int
	time               time.Time
	// kind is the MSGID. In lower case, it also names the structured data.
	kind string
	// fields holds names and values in turn. Empty values are left out.
	fields []string
	// text must not contain a line break.
	text string
}

var valueEscapes = strings.NewReplacer(`"`, `\"`, `\`, `\\`, `]`, `\]`) // RFC 5424, 6.3.3

// frame returns the message (RFC 5424, section 6), preceded by its length in octets (RFC 5425, 4.3).
func (m message) frame(site, host string) []byte {
	b := fmt.Appendf(nil, "<%d>1 %s %s bumpless - %s [%s@%s", m.facility*8+m.severity, timestamp(m.time), host, m.kind,
		strings.ToLower(m.kind), enterprise)
	for field := range slices.Chunk(append([]string{"site", site}, m.fields...), 2) {
		if field[1] != "" {
			b = fmt.Appendf(b, ` %s="%s"`, field[0], valueEscapes.Replace(printable(field[1])))
		}
	}
	b = fmt.Appendf(b, "] %s", m.text)
	return fmt.Appendf(nil, "%d %s", len(b), b)
}

func timestamp(t time.Time) string {
	if t = t.UTC(); t.Year() < 0 || t.Year() > 9999 {
		return "-"
	}
	return t.Format("2006-01-02T15:04:05.000Z")
}

// printable replaces control characters and invalid UTF-8, so that a text cannot forge a line in the server's files.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, s)
}

func number(n uint64) string { return strconv.FormatUint(n, 10) }

// messages returns the entries of b.
func messages(b feed.Batch, now time.Time) (list []message) {
	for _, g := range b.Gaps {
		list = append(list, gapMessage(g, now))
	}
	for _, c := range b.Alarms {
		list = append(list, alarmMessage(c))
	}
	for _, l := range b.Audit {
		list = append(list, auditMessage(l))
	}
	for _, line := range b.Log {
		list = append(list, logMessage(line, now))
	}
	return list
}

func gapMessage(g feed.Gap, now time.Time) message {
	m := message{daemons, warning, now, "GAP", []string{"stream", string(g.Stream)},
		"the host has deleted entries before it could send them"}
	if g.First != 0 {
		m.fields = append(m.fields, "first", number(g.First), "last", number(g.Last))
	}
	return m
}

func alarmMessage(c feed.Change) message {
	a := c.Alarm
	m := message{daemons, notice, time.UnixMilli(c.AtMs), "ALARM", []string{
		"number", number(c.Number), "state", string(c.State), "id", string(a.ID), "subject", a.Subject.String(),
		"priority", string(a.Priority), "since", timestamp(time.UnixMilli(a.SinceMs)),
	}, printable(fmt.Sprintf("%s %s: %s", c.State, a.Key(), a.Text))}
	switch {
	case a.ID == api.AlarmTest:
		m.fields = append(m.fields, "test", "true")
	case c.State == feed.Raised && a.Priority == api.PriorityLow:
		m.severity = warning
	case c.State == feed.Raised && a.Priority == api.PriorityHigh:
		m.severity = failure
	case c.State == feed.Raised:
		m.severity = critical
	}
	if action := a.Acknowledged; c.State == feed.Acknowledged && action != nil {
		m.fields = append(m.fields, "user", action.By, "reason", action.Reason)
	}
	if action := a.Shelved; c.State == feed.Shelved && action != nil {
		until := timestamp(time.UnixMilli(action.UntilMs))
		m.fields = append(m.fields, "user", action.By, "reason", action.Reason, "until", until)
	}
	return m
}

// auditMessage returns an entry of the audit trail. Its text is the unchanged line, so that the server's copy of the
// hash chain can be verified. JSON has already escaped the line breaks in it.
func auditMessage(l trail.Line) message {
	m := message{logAudit, informational, time.UnixMilli(l.TimeMs), "AUDIT", []string{
		"number", number(l.Number), "category", string(l.Category), "action", l.Action, "result", string(l.Result),
		"user", l.User, "role", l.Role, "origin", l.Origin, "via", l.Via,
	}, string(l.Text)}
	if l.Result.Bad() {
		m.severity = warning
	}
	return m
}

var logSeverities = map[string]int{"level=ERROR": failure, "level=WARN": warning, "level=DEBUG": debug}

// logMessage returns a line in slog's text format. Only the leading fields give its time and severity, so that the text
// of the line cannot change them.
func logMessage(line string, now time.Time) message {
	m := message{daemons, informational, now, "LOG", nil, printable(line)}
	field, rest, _ := strings.Cut(line, " ")
	if t, err := time.Parse("time="+time.RFC3339, field); err == nil {
		m.time = t
		field, _, _ = strings.Cut(rest, " ")
	}
	if severity, known := logSeverities[field]; known {
		m.severity = severity
	}
	return m
}

// aliveMessage returns the sign of life. sent is the position of the last entry before it. status is nil if the
// view is not fresh.
func aliveMessage(status *api.Status, sent feed.Position, now time.Time) message {
	m := message{daemons, warning, now, "ALIVE", []string{"alarm", number(sent.Alarm), "audit", number(sent.Audit)},
		"the host does not know the state of the site"}
	if status == nil {
		m.fields = append(m.fields, "state", "unknown")
		return m
	}
	m.severity, m.text = informational, "the site has "+api.Count(len(status.Alarms), "alarm")
	m.fields = append(m.fields, "state", "known")
	counts := map[api.Priority]uint64{}
	for _, a := range status.Alarms {
		counts[a.Priority]++
	}
	for _, p := range api.Priorities {
		m.fields = append(m.fields, string(p), number(counts[p]))
	}
	return m
}
