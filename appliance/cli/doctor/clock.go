package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/host/clock"

	"bumpless/appliance/api"
)

// maxClockSkew is the largest tolerated difference between two hosts' clocks. The request that reads the other clock
// takes some milliseconds, and longer on a busy host.
const maxClockSkew = time.Second

// clocks holds the state of this host's clock and the offsets of the other hosts' clocks.
type clocks struct {
	synchronised bool
	ahead        map[string]time.Duration // how far each host's clock is ahead of this host's
}

func (m *machine) checkClock(context.Context) []Finding {
	c := clocks{synchronised: clock.Synchronised(), ahead: map[string]time.Duration{}}
	peers := m.peers()
	for name, p := range peers {
		if p.err == nil {
			c.ahead[name] = p.ahead
		}
	}
	return append(evaluateClocks(c), unreachablePeers("the dates", peers)...)
}

func evaluateClocks(c clocks) (found []Finding) {
	const why = "leases do not depend on the clock, but the hosts' logs cannot be compared, " +
		"and users' certificates are checked against a wrong date"
	if !c.synchronised {
		found = append(found, Finding{
			Severity: Warning,
			Summary:  "the clock is not synchronised",
			Impact:   why,
			Remedy: remedy(
				"`timedatectl set-ntp true`, or check the PTP or NTP service: `timedatectl timesync-status`",
				checkTime),
		})
	}
	var apart []string
	for name, ahead := range c.ahead {
		if ahead.Abs() > maxClockSkew {
			apart = append(apart, fmt.Sprintf("%s by %v", name, ahead.Round(time.Second)))
		}
	}
	if len(apart) > 0 {
		slices.Sort(apart)
		found = append(found, Finding{
			Severity: Warning,
			Summary:  "other hosts' clocks differ from this one: " + strings.Join(apart, ", "),
			Impact:   why,
			Remedy: remedy(
				"find the host whose date is wrong: `date` on each",
				"find the host whose clock is not synchronised: `bumpless doctor --all`"),
		})
	}
	return ifNone(found, fine("the clock is synchronised, and agrees with %s", api.Count(len(c.ahead), "other host")))
}
