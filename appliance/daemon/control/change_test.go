package control

import (
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/ha/replicated"
)

func TestConfigChangeNotesItsConsequences(t *testing.T) {
	example := func() config.Site {
		s, err := config.Parse("example", config.Example)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	for _, c := range []struct {
		edit func(*config.Site)
		want string // text expected in the notes; "" if no note is expected
	}{
		{func(s *config.Site) { s.Move.TimeoutS++ }, ""},
		{func(s *config.Site) { s.Move.ResumeLatencyMs = 290 },
			"guest main1 cannot be moved: a budget of 300 ms is too small"},
		{func(s *config.Site) { s.Timing.LeaseMs, s.Timing.ElectionMs = 400, 100 },
			"guest main1 cannot be moved: a budget of 300 ms is too long"},
		{func(s *config.Site) { s.Hosts[0].Watchdog.Path = "/dev/watchdog1" },
			"`bumpless host drain host-a`, then reboot"},
	} {
		old, next := example(), example()
		c.edit(&next)
		notes := strings.Join(append(budgetNotes(old, next), hostNotes(replicated.State{}, old, next)...), "\n")
		if (notes == "") != (c.want == "") || !strings.Contains(notes, c.want) ||
			strings.Contains(notes, "guests keep running") {
			t.Errorf("notes for %v = %q; want %q", config.Diff(old, next), notes, c.want)
		}
	}
}
