package contact

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend"
)

// levels gives the front end one view for each character of script, one per second, and returns the output's levels
// in each second: # for high, _ for low, and ~ for both. A space stands for a second without a view.
func levels(t *testing.T, toggle bool, script string) (got string, tests []api.ChannelState) {
	urgent := api.NewAlarm(api.AlarmNoLease, api.Subject{}, "")
	acknowledged := urgent
	acknowledged.Acknowledged = &api.Handling{By: "eva"}
	test := api.NewAlarm(api.AlarmTest, api.Subject{Host: "a"}, "")
	showing := func(a ...api.Alarm) api.View { return api.View{Status: api.Status{Alarms: a}} }
	views := map[rune]api.View{
		'.': {}, 'u': showing(urgent), 'a': showing(acknowledged), 's': {Suppressed: []api.Alarm{urgent}},
		'h': showing(api.Alarm{Priority: api.PriorityHigh}), 't': showing(test), 'T': showing(urgent, test),
	}
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		seen := map[bool]bool{}
		env := frontend.Env[Settings]{
			Settings: Settings{Toggle: toggle}, Views: frontend.NewViews(), Alive: func() {},
			Tested: func(t frontend.Test) { tests = append(tests, t.State) },
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go run(ctx, env, func(high bool) error {
			mu.Lock()
			defer mu.Unlock()
			seen[high] = true
			return nil
		})
		time.Sleep(step / 2)
		for _, c := range script {
			mu.Lock()
			clear(seen)
			mu.Unlock()
			if view, sent := views[c]; sent {
				env.Views.Set(view)
			}
			time.Sleep(time.Second)
			mu.Lock()
			symbols := map[[2]bool]string{{true, false}: "#", {false, true}: "_", {true, true}: "~"}
			got += symbols[[2]bool{seen[true], seen[false]}]
			mu.Unlock()
		}
	})
	return got, tests
}

func TestTheContactIsHeldOnlyWhileAFreshViewShowsNoUrgentAlarm(t *testing.T) {
	for _, c := range []struct{ name, script, want string }{
		{"no view", "        ", "________"},
		{"start", ".......", "____~##"},
		{"urgent", "......u......", "____~#_____~#"},
		{"acknowledged", "......uaaaaaaa", "____~#________"},
		{"shelved", "......ussssssu", "____~#_____~#_"},
		{"high", "......hh", "____~###"},
		{"hung daemon", "......      ", "____~#####__"},
		{"test", "......ttttt.", "____~#___###"},
	} {
		if got, _ := levels(t, false, c.script); got != c.want {
			t.Errorf("%s: the views %q give %q; want %q", c.name, c.script, got, c.want)
		}
	}
	if got, _ := levels(t, true, ".......uu"); got != "____~~~__" {
		t.Errorf("a toggling output is %q; want pulses only while the contact is held", got)
	}
}

func TestATestOfADroppedContactFails(t *testing.T) {
	for script, want := range map[string]api.ChannelState{"......tt": api.ChannelSent, "......TT": api.ChannelFailed} {
		if _, got := levels(t, false, script); len(got) != 1 || got[0] != want {
			t.Errorf("the views %q give the results %v; want %s", script, got, want)
		}
	}
}

func TestOpenRefusesADeviceWithoutAnOutput(t *testing.T) {
	for device, want := range map[string]string{
		"/dev/null": "neither a serial port nor", t.TempDir(): "neither a serial port nor",
		"/dev/gpiochip9999": "no such file",
	} {
		if _, err := Open(config.Contact{Device: device}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Open(%s) = %v; want %q", device, err, want)
		}
	}
}
