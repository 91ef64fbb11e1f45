package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"

	"bumpless/appliance/host/bridge"
)

func (m *machine) checkBus(context.Context) []Finding {
	var found []Finding
	if _, err := os.Stat("/dev/net/tun"); err != nil {
		found = append(found, Finding{
			Severity: Critical,
			Summary:  fmt.Sprintf("guests have no network device: %v", err),
			Impact:   "no guest starts here",
			Remedy: remedy(
				"`modprobe tun`; the systemd unit loads it at boot",
				reportDefect),
		})
	}
	s, err := bridge.Inspect(m.self.BusBridge)
	if err != nil {
		return append(found, notChecked("bridge "+m.self.BusBridge, err, "run it as root"))
	}
	return append(found, evaluateBridge(s)...)
}

// evaluateBridge converts the problems that package bridge detects into findings.
func evaluateBridge(s bridge.State) (found []Finding) {
	for _, p := range s.Problems() {
		p.Remedy = remedy(p.Remedy, "check the station bus's cables with `ports` at this host's console; "+
			"to create the bridge again, "+rebootHost)
		f := Finding{
			Severity: Warning,
			Summary:  p.Summary,
			Impact:   p.Impact,
			Remedy:   p.Remedy,
		}
		switch {
		case p.Severity >= bridge.Delays:
			f.Severity = Critical
		case p.Severity == bridge.Notice:
			f = notChecked("the firewall", errors.New(p.Impact), p.Remedy)
		}
		found = append(found, f)
	}
	if len(found) > 0 {
		return found
	}
	return []Finding{fine("bridge %s passes the guests' frames to %s", s.Name, s.Uplinks()[0].Name)}
}
