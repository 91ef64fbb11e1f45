// Package contact is the front end that drives a fail-safe alarm contact: the DTR line of a serial port, or a GPIO
// line. The contact is held only while the view is fresh and shows no urgent alarm.
//
// What drops the contact after a fault:
//
//	fault                        steady DTR                                     toggling DTR or GPIO
//	the daemon or its loop hangs this process, when the view is no longer fresh the same
//	the daemon dies              the kernel kills this process; see below       the pulses stop
//	this process is killed       the kernel, at the last close (HUPCL)          the pulses stop
//	this process hangs           the daemon kills it after Deadline             the pulses stop
//	both hang, or the kernel     nothing, until the watchdog resets the host    the pulses stop
//
// So this process must hold the only descriptor of the port. The kernel does not define the level of a released GPIO
// line, which is why a GPIO line always toggles.
package contact

import (
	"context"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
	"bumpless/appliance/host/clock"
)

// Name is the name of the front end.
const Name = "contact"

// Program is the front end's process. Its only file is the result of Open.
var Program = frontend.Program(Name, func(ctx context.Context, env frontend.Env[Settings]) error {
	set := setDTR
	if env.Settings.GPIO() {
		set = setGPIO
	}
	return run(ctx, env, func(high bool) error { return set(env.Files[0], high) })
})

const (
	// Deadline is the time without a sign of life after which the daemon must kill the process.
	Deadline = 3 * time.Second
	// step is the time between two decisions, and between two changes of a toggling output.
	step = 250 * time.Millisecond
	// pickUpDelay is how long the site must be free of urgent alarms before the contact is held. It covers the on
	// delays of urgent alarms after a restart of the daemon, and keeps the relay from chattering.
	pickUpDelay = 5 * time.Second
	// testDrop is how long a test alarm drops the contact.
	testDrop = 3 * time.Second
)

// run sets the output at each step, until ctx ends or the output fails.
func run(ctx context.Context, env frontend.Env[Settings], set func(high bool) error) error {
	var (
		high      bool
		lastFault = time.Now()
		testEnd   time.Time
		tests     []api.Subject // the test alarms of the previous view
	)
	for more := true; more; more = clock.Pause(ctx, step) {
		view, now := env.Views.Current(), time.Now()
		if !view.Fresh || slices.ContainsFunc(view.Alarms, isUrgent) {
			lastFault = now
		}
		healthy := now.Sub(lastFault) >= pickUpDelay
		previous := tests
		tests = frontend.Tests(view.View)
		known := func(s api.Subject) bool { return slices.Contains(previous, s) }
		begun := slices.DeleteFunc(slices.Clone(tests), known)
		if len(begun) > 0 {
			testEnd = now.Add(testDrop)
		}
		high = healthy && !now.Before(testEnd) && !(env.Settings.Toggle && high)
		if err := set(high); err != nil {
			return fmt.Errorf("set the output %s: %w", env.Settings.Device, err)
		}
		env.Alive()
		for _, subject := range begun {
			t := frontend.Test{Subject: subject, State: api.ChannelSent, Detail: fmt.Sprint("dropped for ", testDrop)}
			if !healthy {
				t.State, t.Detail = api.ChannelFailed, "it had dropped already, so the test changed nothing"
			}
			env.Tested(t)
		}
	}
	return set(false)
}

// isUrgent reports whether a drops the contact. An alarm from a newer release may have an unknown priority.
func isUrgent(a api.Alarm) bool {
	return a.Priority != api.PriorityHigh && a.Priority != api.PriorityLow
}
