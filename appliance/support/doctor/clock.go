package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"

	"bumpless/appliance/api"
)

// maxClockSkew is the largest tolerated difference between two hosts' clocks. The request that reads the other clock
// takes some milliseconds, and longer on a busy host.
const maxClockSkew = time.Second

const clockImpact = "guests do not depend on the clock, but the hosts' logs cannot be compared, " +
	"and users' certificates are checked against a wrong date"

func (m *machine) checkSynchronisation(context.Context) []Finding {
	return evaluateSynchronisation(m.site, clock.Synchronised())
}

// evaluateSynchronisation raises an alarm only if the site has NTP servers. The health rules cover PTP.
func evaluateSynchronisation(site config.Site, synchronised bool) []Finding {
	if synchronised {
		return []Finding{fine("the clock is synchronised")}
	}
	f := Finding{
		Severity: Warning,
		Summary:  "the clock is not synchronised",
		Impact:   clockImpact,
		Remedy: remedy(
			"`timedatectl set-ntp true`, or check the PTP or NTP service: `timedatectl timesync-status`",
			checkTime),
	}
	if servers := site.NTPServers(); len(servers) > 0 {
		f.Summary += "; the site's NTP servers are " + strings.Join(servers, ", ")
		f.raises = api.AlarmClockUnsynchronised
	}
	return []Finding{f}
}

func (m *machine) checkClock(context.Context) []Finding {
	offsets := map[string]time.Duration{}
	peers := m.peers()
	for name, p := range peers {
		if p.err == nil {
			offsets[name] = p.ahead
		}
	}
	return append(evaluateClocks(offsets), unreachablePeers("the dates", peers)...)
}

// evaluateClocks checks how far each other host's clock is ahead of this host's.
func evaluateClocks(offsets map[string]time.Duration) (found []Finding) {
	var apart []string
	for name, ahead := range offsets {
		if ahead.Abs() > maxClockSkew {
			apart = append(apart, fmt.Sprintf("%s by %v", name, ahead.Round(time.Second)))
		}
	}
	if len(apart) > 0 {
		slices.Sort(apart)
		found = append(found, Finding{
			Severity: Warning,
			Summary:  "other hosts' clocks differ from this one: " + strings.Join(apart, ", "),
			Impact:   clockImpact,
			Remedy: remedy(
				"find the host whose date is wrong: `date` on each",
				"find the host whose clock is not synchronised: `bumpless doctor --all`"),
		})
	}
	return ifNone(found, fine("the clock agrees with %s", api.Count(len(offsets), "other host")))
}
