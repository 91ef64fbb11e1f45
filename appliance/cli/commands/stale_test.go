package commands

import (
	"strings"
	"testing"

	"bumpless/appliance/api/apitest"
)

func TestStaleStateIsFlagged(t *testing.T) {
	for _, c := range []struct {
		what, leader string
		index        uint64
		want, json   string
		known        bool
	}{
		{"a leader", "host-b", 24, "", `"leader":"host-b","index":24`, true},
		{"no leader", "", 24, "no leader is known: this information may be out of date\n",
			`"leader":"","index":24`, true},
		{"nothing yet", "", 0, "the site is not known yet: no leader\n", `"leader":"","index":0`, false},
		{"no log yet", "host-b", 0,
			"the site is not known yet: host-b is the leader, but host-a has not received the Raft log yet\n",
			`"leader":"host-b","index":0`, false},
	} {
		s := apitest.Site
		s.Leader, s.Index = c.leader, c.index
		if c.index == 0 {
			s.Hosts, s.Guests, s.IfLost = nil, nil, nil
		}
		for _, line := range []string{"status", "guest list", "guest show", "guest show main1"} {
			f := &apitest.Daemon{Known: &s}
			out, errs, status := enterLine(f, strings.Fields(line)...)
			if status != Done || !strings.Contains(out, c.want) ||
				strings.Contains(out, "leader is known: this") != strings.Contains(c.want, "leader is known: this") {
				t.Errorf("%s: %s = %d %q %q; want %q", c.what, line, status, out, errs, c.want)
			}
			placement, _, _ := strings.Cut(out, "STREAM") // the host observes streams without cluster state
			if got := strings.Contains(placement, "main1"); got != c.known {
				t.Errorf("%s: %s = %q; want guests in it: %v", c.what, line, out, c.known)
			}
			out, _, _ = enterLine(f, strings.Fields(line+" --json")...)
			if !strings.Contains(out, c.json) && line != "status" {
				t.Errorf("%s: %s --json = %q; want %s", c.what, line, out, c.json)
			}
		}
	}
}
