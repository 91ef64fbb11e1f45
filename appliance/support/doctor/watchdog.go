package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/devusers"
	"bumpless/watchdog/device"
)

func (m *machine) checkWatchdog(context.Context) []Finding {
	w, timeout := m.self.Watchdog, config.Ms(m.site.Timing.WatchdogTimeoutMs)
	if w.Kind == config.WatchdogPowerStrip {
		if _, err := os.Stat(w.Path); err != nil { // connecting would pet it
			return []Finding{noWatchdog(err, "check hosts[].watchdog in the configuration")}
		}
		return []Finding{fine("the power strip %s exists", w.Path)}
	}
	d, err := device.Describe(w.Path)
	if err != nil {
		return []Finding{noWatchdog(err,
			remedy(
				"load its driver, for example `modprobe iTCO_wdt` (`wdctl` lists devices), "+
					"and name it in /etc/modules-load.d",
				"enable the watchdog in the firmware, or correct hosts[].watchdog with `bumpless config edit`"))}
	}
	return evaluateWatchdog(d, timeout, devusers.Users(w.Path, d.Numbered))
}

func noWatchdog(err error, do string) Finding {
	return Finding{
		Severity: Critical,
		Summary:  err.Error(),
		Impact:   "nothing would reset this host if it hangs, so it may not run guests",
		Remedy:   do,
	}
}

func evaluateWatchdog(d device.Description, timeout time.Duration, users []devusers.Process) (found []Finding) {
	// The watchdog device can be opened only once. So if the watchdog holder process has it open, any other process
	// that has it must be the daemon, which shares the same file descriptor.
	if !slices.ContainsFunc(users, func(p devusers.Process) bool { return slices.Contains(p.Words, "watchdog-holder") }) {
		for _, p := range users {
			found = append(found, Finding{
				Severity: Critical,
				Summary:  fmt.Sprintf("watchdog %s is used by %v", d.Device, p),
				Impact:   "the watchdog's holder cannot open it, so this host runs no guest",
				Remedy: remedy(
					"set RuntimeWatchdogSec=off in /etc/systemd/system.conf, "+
						"or remove the package that pets it; then reboot",
					rebootHost),
			})
		}
	}
	if !d.Known {
		return append(found,
			notChecked("timeouts and nowayout of watchdog "+d.Device,
				errors.New("the kernel does not expose its attributes"),
				remedy(
					"run `wdctl "+d.Device+"` only while no guest runs here, because that arms the watchdog",
					"test the watchdog with `bumpless drill hang`")))
	}
	if d.Disarms != nil {
		found = append(found,
			noWatchdog(d.Disarms, remedy(
				"`echo 'options DRIVER nowayout=1' >/etc/modprobe.d/watchdog.conf`, then reboot",
				"choose another device in hosts[].watchdog with `bumpless config edit`")))
	}
	switch {
	case d.Min > timeout:
		found = append(found, Finding{
			Severity: Critical,
			Summary: fmt.Sprintf("watchdog %s (%s) has a minimum timeout of %v, but timing.watchdog_timeout_ms is %v",
				d.Device, d.Identity, d.Min, timeout),
			Impact: "the failover delay does not cover this watchdog, so the host runs no guest",
			Remedy: fmt.Sprintf("set timing.watchdog_timeout_ms to %d", d.Min.Milliseconds()),
		})
	case d.Max > 0 && d.Max < timeout:
		found = append(found, Finding{
			Severity: Warning,
			Summary: fmt.Sprintf("watchdog %s (%s) has a maximum timeout of %v, but timing.watchdog_timeout_ms is %v",
				d.Device, d.Identity, d.Max, timeout),
			Impact: "the watchdog resets the host earlier than configured",
			Remedy: fmt.Sprintf("set timing.watchdog_timeout_ms to %d", d.Max.Milliseconds()),
		})
	}
	return ifNone(found,
		fine("watchdog %s: %s, timeout %v; supports %v to %v", d.Device, d.Identity, d.Timeout, d.Min, d.Max))
}

func (m *machine) checkSoftdog(context.Context) []Finding {
	if m.self.Role != config.Server || m.self.Watchdog.Kind != config.WatchdogDevice {
		return nil
	}
	d, _ := device.Describe(m.self.Watchdog.Path) // checkWatchdog and api.AlarmWatchdogWithheld report a missing device
	return evaluateSoftdog(d)
}

func evaluateSoftdog(d device.Description) []Finding {
	if !d.Software() {
		return nil
	}
	return []Finding{{
		Severity: Warning,
		Summary:  fmt.Sprintf("watchdog %s is softdog, which cannot reset this host if its kernel hangs", d.Device),
		Impact:   "a guest could then run twice",
		Remedy:   "use a hardware watchdog",
		raises:   api.AlarmSoftdog,
	}}
}
