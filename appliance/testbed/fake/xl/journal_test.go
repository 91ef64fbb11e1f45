package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// change is one entry in a host's journal of domain states.
type change struct {
	at     time.Time
	domain string // host name and domain ID
	flags  string
}

// journal returns the journals of both hosts, merged by time. The hosts share one clock.
func (s *site) journal() (all []change) {
	s.Helper()
	for _, host := range []string{hostA, hostB} {
		for line := range strings.Lines(s.must(host, "touch "+journalFile+" && cat "+journalFile)) {
			var us int64
			c := change{}
			if _, err := fmt.Sscan(line, &us, &c.domain, &c.flags); err != nil {
				s.Fatalf("%q in the journal of %s: %v", line, host, err)
			}
			c.at, c.domain = time.UnixMicro(us), host+" "+c.domain
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b change) int { return cmp.Compare(a.at.UnixMicro(), b.at.UnixMicro()) })
	return all
}

// instancesSince returns the most instances that ran at once since the given time, and the longest period with none.
func instancesSince(since time.Time, journal []change) (most int, pause time.Duration) {
	runs, stopped := map[string]bool{}, time.Time{}
	for _, c := range journal {
		before := len(runs)
		if delete(runs, c.domain); c.flags == running {
			runs[c.domain] = true
		}
		switch {
		case c.at.Before(since):
			most = len(runs)
			continue
		case before == 0 && len(runs) > 0 && !stopped.IsZero():
			pause = max(pause, c.at.Sub(stopped))
		case before > 0 && len(runs) == 0:
			stopped = c.at
		}
		most = max(most, len(runs))
	}
	return most, pause
}
