package config

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Drill is a drill that the site runs automatically on a schedule.
type Drill struct {
	// Kind is move or link. Drills that stop a guest cannot be scheduled; an operator must start them. Required.
	Kind string `yaml:"kind"`
	// Target is the name of a guest for a move drill, or of a server for a link drill. Required.
	Target string `yaml:"target"`
	// IntervalDays is the time between drills of this kind and target, in days, 1 to 3660. A drill that an operator
	// starts also counts. Default 30.
	IntervalDays int `yaml:"interval_days"`
	// Window is the period in which the drill may start, in the leader's local time. Write a weekday (sun to sat)
	// or daily, and two times, such as "sun 02:00-04:00". Required.
	Window string `yaml:"window"`
}

// scheduled lists the kinds of drill that may be scheduled, because they do not take a guest out of service.
var scheduled = []string{"move", "link"}

// maxDrills is the maximum number of scheduled drills.
const maxDrills = 128

func (c *checker) drills(s Site) {
	c.between("$.drill_approval_s", s.DrillApprovalS, 0, 86_400)
	c.must(len(s.Drills) <= maxDrills, "$.drills", "%d drills, at most %d", len(s.Drills), maxDrills)
	for i, d := range s.Drills {
		at := fmt.Sprintf("$.drills[%d]", i)
		c.must(slices.Contains(scheduled, d.Kind), at+".kind",
			"%.60q, want move or link: other drills stop guests, so an operator must start them", d.Kind)
		known := slices.ContainsFunc(s.Guests, func(g Guest) bool { return d.Kind == "move" && g.Name == d.Target }) ||
			slices.ContainsFunc(s.Hosts, func(h Host) bool {
				return d.Kind == "link" && h.Name == d.Target && h.Role == Server
			})
		c.must(known || !slices.Contains(scheduled, d.Kind), at+".target",
			"%.60q: want a guest of this site for move, a server for link", d.Target)
		c.between(at+".interval_days", d.IntervalDays, 1, 3660)
		_, err := ParseWindow(d.Window)
		c.must(err == nil, at+".window", "%v", err)
	}
}

// Window is a period of time that recurs weekly or daily.
type Window struct {
	day        time.Weekday
	daily      bool
	from, till int // minutes since midnight; till < from if the window ends on the next day
}

var (
	window = regexp.MustCompile(`^([a-z]+) ([0-9]{2}):([0-9]{2})-([0-9]{2}):([0-9]{2})$`)
	days   = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
)

// ParseWindow parses a window such as "sun 02:00-04:00" or "daily 23:00-01:00".
func ParseWindow(text string) (w Window, err error) {
	m := window.FindStringSubmatch(strings.ToLower(text))
	if m == nil {
		return w, fmt.Errorf("%.60q, want a day and two times, such as \"sun 02:00-04:00\" or \"daily 02:00-03:00\"",
			text)
	}
	n := make([]int, 4)
	for i := range n {
		n[i], _ = strconv.Atoi(m[2+i]) // the pattern guarantees two digits
	}
	w = Window{
		day:   time.Weekday(slices.Index(days, m[1])),
		daily: m[1] == "daily",
		from:  60*n[0] + n[1],
		till:  60*n[2] + n[3],
	}
	if w.day < 0 && !w.daily || max(n[0], n[2]) > 23 || max(n[1], n[3]) > 59 || w.from == w.till {
		return w, fmt.Errorf("%.60q: want daily or one of %v, and two different times from 00:00 to 23:59", text, days)
	}
	return w, nil
}

// Open reports whether at, read in its own time zone, is inside the window.
func (w Window) Open(at time.Time) bool {
	minute, day := 60*at.Hour()+at.Minute(), at.Weekday()
	in := w.from <= minute && minute < w.till
	if w.till < w.from {
		if in = minute >= w.from || minute < w.till; minute < w.till {
			day = (day + 6) % 7 // the window opened on the previous day
		}
	}
	return in && (w.daily || day == w.day)
}
