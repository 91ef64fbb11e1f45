package commands

import (
	"strings"
	"testing"

	"bumpless/appliance/api/apitest"
)

func TestDrillOutputAndExitStatus(t *testing.T) {
	for _, c := range []struct {
		words  string
		asked  string
		out    string
		status int
	}{
		{"drill move main1", `drill {"kind":"move","target":"main1"}`, "history records host-a-abcd-1", Done},
		{"drill move main2 --reason yearly", `drill {"kind":"move","target":"main2","reason":"yearly"}`,
			"the drill failed", Failed},
		{"drill power host-a --force --dry-run", `drill {"kind":"power","target":"host-a","force":true,"dry_run":true}`,
			"passed", Done},
		{"drill approve 4f2a11@host-a --dry-run", `drill/approve {"id":"4f2a11@host-a","dry_run":true}`,
			"requested by anna", Done},
		{"history note host-a-abcd-1 the cable was loose", `note {"id":"host-a-abcd-1","text":"the cable was loose"}`,
			"noted", Done},
		{"history records", `records {"limit":20}`, "RECORD", Done},
		{"history records last", `records {"limit":1}`, "", Refused},
		{"history records host-a-abcd-1", `records {"id":"host-a-abcd-1"}`, "", Refused},
		{"history export", `records {}`, "", Done},
	} {
		f := &apitest.Daemon{}
		out, errs, status := enterLine(f, strings.Fields(c.words)...)
		if f.Last() != c.asked || status != c.status || !strings.Contains(out, c.out) {
			t.Errorf("%s: asked %q, status %d, %q %q; want %q, %d, %q", c.words, f.Last(), status, out, errs, c.asked,
				c.status, c.out)
		}
	}
	if _, errs, status := enterLine(&apitest.Daemon{}, "drill", "flood"); status != 2 || errs == "" {
		t.Errorf("drill flood = status %d, %q; want a usage error", status, errs)
	}
}
