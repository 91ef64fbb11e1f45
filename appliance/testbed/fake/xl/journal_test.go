package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// change of a domain, as a host's journal has it.
type change struct {
	at     time.Time
	domain string // host and number
	flags  string
}

// journal of both hosts, in order: they have one clock.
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

// copiesSince some time: how many ran at once, at most, and the longest time in which none did.
func copiesSince(since time.Time, journal []change) (most int, pause time.Duration) {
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
