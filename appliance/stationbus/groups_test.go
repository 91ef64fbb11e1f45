package stationbus

import (
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
)

// moment is the state of a bay at one time, and the alarms that it must raise.
type moment struct {
	at time.Duration // in seconds
	// guests has the states of main1 and main2. See bayOf.
	guests, want string
}

// bayOf returns a bay whose guests are in the given states, and still have their first instance unless they have
// crashed. The state "-" omits a guest.
func bayOf(states string) *bay {
	b := newBay()
	for i, state := range strings.Fields(states) {
		name, host := []string{"main1", "main2"}[i], []string{"a", "b"}[i]
		g, r := b.State.Guests[name], b.Reports[host].Guests[name]
		g.StartCause = plan.CauseFirstStart
		switch state {
		case "down":
			r.Epoch, r.Status = 0, ""
		case "booting":
			r.Booting = true
		case "crashed":
			r.Booting, g.StartCause = true, plan.CauseCrash
		case "stopped":
			g.WantRunning = false
		case "halted":
			r.Status = agent.Paused
		}
		b.State.Guests[name], b.Reports[host].Guests[name] = g, r
		if strings.HasSuffix(state, "silent") {
			b.miss("ab", name, 9000)
		}
		if state == "-" {
			b.Guests = slices.DeleteFunc(b.Guests, func(g config.Guest) bool { return g.Name == name })
		}
	}
	return b
}

func checkStories(t *testing.T, stories map[string][]moment) {
	t.Helper()
	for name, story := range stories {
		var tracker AlarmTracker
		for _, m := range story {
			b := bayOf(m.guests)
			var ids []string
			for _, a := range tracker.Alarms(b.Evidence, m.at*time.Second) {
				ids = append(ids, string(a.ID))
			}
			slices.Sort(ids)
			if got := strings.Join(slices.Compact(ids), " "); got != m.want {
				t.Errorf("%s: at %d s with %q, the alarms are %q; want %q", name, m.at, m.guests, got, m.want)
			}
			if m.guests == "booting booting" && b.Groups()[0].State != api.GroupUnprotected {
				t.Errorf("%s: a booting bay is shown as %s", name, b.Groups()[0].State)
			}
		}
	}
}

func TestOnlyTheFirstBootOfAnAddedBayRaisesNoAlarm(t *testing.T) {
	const none, one = "group.unprotected", "group.one-left"
	added := func(more ...moment) []moment {
		return append([]moment{{0, "- -", ""}, {1, "down down", ""}, {2, "booting booting", ""}}, more...)
	}
	checkStories(t, map[string][]moment{
		"comes up":       added(moment{60, "able booting", ""}, moment{61, "able able", ""}),
		"boots for ever": added(moment{125, "booting booting", ""}, moment{126, "booting booting", none}),
		"stays silent":   added(moment{9, "silent silent", none + " guest.silent"}),
		"one is silent":  added(moment{9, "able silent", one + " guest.silent"}),
		"crashes":        added(moment{9, "crashed booting", none}),
		"reboots":        added(moment{9, "able able", ""}, moment{10, "booting booting", none}),
		"first reboots":  added(moment{9, "able booting", ""}, moment{10, "booting booting", none}),
		"does not start": {{0, "- -", ""}, {1, "down down", ""}, {6, "down down", none + " guest.down"}},
		"added stopped":  {{0, "- -", ""}, {1, "stopped stopped", none}},
		"daemon restart": {{0, "booting booting", none}, {1, "booting booting", none}},
		"second member":  {{0, "able -", ""}, {1, "able booting", ""}, {2, "stopped booting", none}},
		"replacement":    {{0, "able -", ""}, {1, "stopped booting", none}, {2, "- booting", none}},
	})
}

func TestHaltedGuestRaisesAnAlarmAtOnce(t *testing.T) {
	checkStories(t, map[string][]moment{
		"halts": {{0, "able able", ""}, {1, "able halted", "group.one-left guest.down"}, {2, "able able", ""}},
	})
}
