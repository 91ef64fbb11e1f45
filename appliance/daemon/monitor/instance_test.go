package monitor

import (
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/ha/agent"
	"bumpless/watchdog/deadline"
)

func TestOnlyAGuestsOwnSilenceCountsTowardsARestart(t *testing.T) {
	const start, silent = time.Hour, 5 * time.Second
	onTime := deadline.Result{State: deadline.OnTime, Frames: 1}
	lost := deadline.Result{State: deadline.Lost, Why: "lost", Frames: 1, Overdue: true, For: silent, Silence: silent}
	type world struct {
		*instance
		def config.Guest
		signs
	}
	const notSilent = -1
	for _, tt := range []struct {
		name   string
		change func(*world)
		want   time.Duration
	}{
		{"hung", func(*world) {}, silent},
		{"one of two streams arrives", func(w *world) { w.streams = append(w.streams, onTime) }, notSilent},
		{"the monitor is starved", func(w *world) { w.streams[0] = deadline.Result{State: deadline.Unknown} },
			notSilent},
		{"a move within its budget", func(w *world) { w.blackout = silent }, notSilent},
		{"the bridge drops its frames", func(w *world) { w.taps["tap0"] = 0 }, 0},
		{"its port has no listener", func(w *world) { clear(w.taps) }, 0},
		{"it has a network card", func(w *world) { w.def.Devices = []string{"card"} }, 0},
		{"the merging unit has stopped", func(w *world) { w.inputsFailed = func(time.Duration) bool { return true } },
			0},
		{"the merging unit is back", func(w *world) { w.excusedAt = start + 19*time.Second }, time.Second},
		{"test mode", func(w *world) { w.streams[0].Flaw = deadline.InTest }, 0},
		{"it boots again", func(w *world) { w.reboot(w.def, start+15*time.Second) }, 0},
		{"its boot has timed out", func(w *world) {
			w.def.BootTimeoutS = 5
			w.reboot(w.def, start+15*time.Second)
		}, silent},
		{"the daemon has restarted", func(w *world) { w.alive = false }, 0},
		{"the heartbeat has stopped", func(w *world) { w.streams[0], w.beat = onTime, &lost }, silent},
		{"it has never had a heartbeat", func(w *world) {
			w.streams[0], w.beat = onTime, &deadline.Result{Why: "lost", Overdue: true, For: silent}
		}, 0},
	} {
		c := agent.Observed{Guest: "main1", Epoch: 1, Status: agent.Running}
		w := &world{def: config.Guest{MAC: "02:00:00:00:00:01", Streams: []config.Stream{{GOOSE: "trip"}}}}
		w.instance = newInstance(c, w.def, true, start, start)
		w.streams, w.inputsFailed = []deadline.Result{onTime}, func(time.Duration) bool { return false }
		w.update(c, w.def, w.signs, start+time.Second)
		w.streams[0], w.taps["tap0"] = lost, silent
		tt.change(w)
		got := time.Duration(notSilent)
		if o := w.update(c, w.def, w.signs, start+20*time.Second); o != nil {
			got = o.Quiet
		}
		if got != tt.want {
			t.Errorf("%s: Quiet = %v; want %v", tt.name, got, tt.want)
		}
	}
}

func TestFrameOfThePreviousInstanceDoesNotEndABoot(t *testing.T) {
	c, def := agent.Observed{Status: agent.Running}, config.Guest{Streams: []config.Stream{{GOOSE: "trip"}}}
	in := newInstance(c, def, true, time.Hour, time.Hour)
	for _, age := range []time.Duration{1200 * time.Millisecond, 100 * time.Millisecond} {
		last := deadline.Result{State: deadline.OnTime, Frames: 9, Silence: age}
		in.update(c, def, signs{streams: []deadline.Result{last}}, time.Hour+time.Second)
		if got, want := in.isBooting(), age > time.Second; got != want {
			t.Errorf("isBooting() 1 s after the start, with a frame of %v ago = %v; want %v", age, got, want)
		}
	}
}

func TestRestartedDaemonRemembersWhyAGuestIsSilent(t *testing.T) {
	c := agent.Observed{Guest: "main1", Epoch: 1, Status: agent.Running}
	def := config.Guest{MAC: "02:00:00:00:00:01", Streams: []config.Stream{{GOOSE: "trip"}}}
	file, now := excuseFile(filepath.Join(t.TempDir(), "excused")), time.Hour
	// restarts starts a daemon that sees the results an hour apart, and reports whether it would restart the guest.
	restarts := func(inputsFailed bool, results ...deadline.Result) bool {
		in := newInstance(c, def, true, 0, now)
		in.adopted, in.taps["tap0"] = true, time.Hour
		file.load(in)
		var o *agent.SilenceObserved
		for _, r := range results {
			now += time.Hour
			s := signs{streams: []deadline.Result{r}, inputsFailed: func(time.Duration) bool { return inputsFailed }}
			o = in.update(c, def, s, now)
			file.store(in)
		}
		return o != nil && o.Quiet > 0
	}
	onTime, inTest := deadline.Result{Frames: 1}, deadline.Result{Frames: 1, Flaw: deadline.InTest}
	noFrame := deadline.Result{State: deadline.Lost, Why: "lost", Overdue: true, For: time.Hour}
	lost := noFrame
	lost.Frames = 1
	for _, step := range []struct {
		name      string
		got, want bool
	}{
		{"a hung guest", restarts(false, noFrame), true},
		{"the test begins", restarts(false, inTest), false},
		{"silent in test mode", restarts(false, noFrame), false},
		{"another restart of the daemon", restarts(false, noFrame), false},
		{"the test ends, and the guest hangs", restarts(false, onTime, lost), true},
		{"it still hangs", restarts(false, noFrame), true},
		{"its merging unit fails", restarts(true, onTime, lost), false},
		{"silent without its merging unit", restarts(false, noFrame), false},
	} {
		if step.got != step.want {
			t.Errorf("%s: the guest is restarted: %v; want %v", step.name, step.got, step.want)
		}
	}
}
