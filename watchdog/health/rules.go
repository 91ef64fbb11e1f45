package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Rule says what a kind of value means.
type Rule struct {
	Name string // in the site file
	What string // is measured
	Unit string
	// Below: small values are bad.
	Below bool
	// Window of a counter: what it has grown within this time is judged. 0: the value is.
	Window time.Duration
	// OfDaemon: the source counts from the daemon's start, and the rule from the boot.
	OfDaemon bool
	// Degraded and Failing are the thresholds, from which on the state counts; 0: never.
	Degraded, Failing float64
	// site's thresholds go before the device's own and the rule's; nil: it has none.
	site *Override
	// DegradedAfter and FailingAfter: so long the threshold must be crossed.
	DegradedAfter, FailingAfter time.Duration
	// Least and Most plausible value; both 0: any. Others are a broken sensor's.
	Least, Most float64
	// Cause that other hosts of the site may share; "" for one of this host alone.
	Cause string
	// Origin of the thresholds.
	Origin string
	Advice string
}

const (
	day = 24 * time.Hour
	// settled: a value that was crossed for so long is no moment's.
	settled = 30 * time.Second
)

// Rules are all of them. OPERATING.md has the same table, held to this one by a test.
//
// Corrected memory errors alone are never Failing: a third of all servers see one in a year,
// and at most 4 % of these an uncorrected one.
var Rules = []Rule{
	{Name: "memory_uncorrected", What: "uncorrected memory errors since the boot, which the server survived", Unit: "errors", Failing: 1,
		Origin: "Dell: any asks for a cold reboot, which repairs the row", Advice: "drain the host and switch it off and on: a cold start repairs the row or maps it out"},
	{Name: "memory_corrected", What: "corrected memory errors of a controller or module", Unit: "errors", Window: day, Degraded: 50,
		Origin: "rasdaemon takes a page offline after 50 in 24 h", Advice: "plan to exchange the memory module; the host can serve on"},
	{Name: "machine_check", What: "uncorrected machine checks since the boot, which the server survived", Unit: "errors", Failing: 1, OfDaemon: true,
		Origin: "Intel SDM 3B, IA32_MCi_STATUS: the error was not corrected where UC is set", Advice: "drain the host, and look into `journalctl -k -g mce` and the BMC's event log"},
	{Name: "nvme_damage", What: "an NVMe disk is read-only, or reports lost reliability or media errors without spare blocks", Failing: 1,
		Origin: "NVMe, SMART log page 02h: critical warning bits 0, 2 and 3", Advice: "drain the host and exchange the disk"},
	{Name: "nvme_warning", What: "an NVMe disk reports spare blocks below its threshold, heat, or a failed backup of its cache", Degraded: 1,
		Origin: "NVMe, SMART log page 02h: critical warning bits 0, 1 and 4", Advice: "plan to exchange the disk; with heat look at fans and filters"},
	{Name: "nvme_used", What: "worn part of an NVMe disk's rated life", Unit: "%", Degraded: 100,
		Origin: "NVMe, SMART log page 02h: percentage used; above 100 it may serve on", Advice: "plan to exchange the disk"},
	{Name: "nvme_media_errors", What: "data that an NVMe disk could not read", Unit: "errors", Window: day, Degraded: 1,
		Origin: "none is expected of a good disk", Advice: "plan to exchange the disk"},
	{Name: "sata_unreadable", What: "sectors that a SATA disk cannot read now (SMART 197, 198)", Unit: "sectors", Degraded: 1,
		Origin: "Backblaze looks into any", Advice: "plan to exchange the disk"},
	{Name: "sata_errors", What: "SATA sectors replaced, errors and time-outs (SMART 5, 187, 188)", Unit: "errors", Window: day, Degraded: 1,
		Origin: "Backblaze looks into any; old ones that do not grow are no reason", Advice: "plan to exchange the disk"},
	{Name: "temperature", Cause: "heat", What: "temperature of CPU, disk, memory or network card", Unit: "C", DegradedAfter: time.Minute, FailingAfter: settled, Least: -60, Most: 120,
		Origin: "the chip's own `_max` and `_crit`", Advice: "look at fans, filters and the room's air; `bumpless drain` if it stays hot"},
	{Name: "board_temperature", Cause: "heat", What: "temperature at the board's own chip, which often has inputs that are not connected", Unit: "C", Least: -60, Most: 120,
		Origin: "none: set one if yours are connected", Advice: "look at fans, filters and the room's air"},
	{Name: "fan", What: "a fan is below its least speed, or its alarm is set", Degraded: 1, DegradedAfter: settled,
		Origin: "the chip's own `_min` and `_alarm`", Advice: "exchange the fan"},
	{Name: "bmc_temperature", Cause: "heat", What: "a BMC's temperature sensor: 1 non-critical, 2 critical, 3 non-recoverable", Degraded: 1, Failing: 2, DegradedAfter: time.Minute, FailingAfter: settled, Most: 3,
		Origin: "the sensor's own thresholds", Advice: "look at fans, filters and the room's air; `bumpless drain` if it stays hot"},
	{Name: "bmc_sensor", What: "a BMC's sensor of power supplies, fans, voltages, memory or redundancy, which is not as it should be", Degraded: 1,
		Origin: "the sensor's own thresholds and states", Advice: "look into the BMC's event log; exchange the part, or give the power supply its input back"},
	{Name: "pcie_errors", What: "uncorrected PCIe errors of a disk or network card", Unit: "errors", Window: day, Failing: 1,
		Origin: "PCIe base specification, 6.2: a transaction was lost; corrected ones come by the thousand on healthy machines and do not count", Advice: "drain the host; seat the card anew, or exchange it"},
	{Name: "pcie_lanes", What: "PCIe lanes that a disk or network card has lost since it was first seen", Unit: "lanes", Degraded: 1, DegradedAfter: settled,
		Origin: "a link that was trained anew with fewer has bad contacts", Advice: "seat the card anew"},
	{Name: "lan_link", Cause: "LAN", What: "a LAN's port, or a leg of a PRP pair, has no link", Degraded: 1, DegradedAfter: 5 * time.Second,
		Origin: "redundancy is lost", Advice: "look at the cable and the switch"},
	{Name: "prp_nodes", Cause: "LAN", What: "nodes that one leg of a PRP pair does not hear any more, and the other leg does", Unit: "%", Degraded: 100, DegradedAfter: settled,
		Origin: "when all are silent, the way into that LAN is dead; when some are, it is theirs", Advice: "look at the switch that the leg leads to: the port has a link"},
	{Name: "bus_link", Cause: "station bus", What: "the station bus has no link", Degraded: 1, Failing: 1, FailingAfter: settled,
		Origin: "guests are silent; 30 s tell a switch that restarts from a dead port, and let the other host say the same", Advice: "look at the cable and the switch"},
	{Name: "link_errors", What: "frames that a port received damaged", Unit: "frames", Window: time.Hour, Degraded: 360,
		Origin: "IEEE 802.3, 40: 1 bit in 10^10, at 1 Gbit/s 360 in an hour", Advice: "exchange cable or module"},
	{Name: "ptp_source", Cause: "PTP", What: "PTP has no grandmaster", Degraded: 1, DegradedAfter: settled,
		Origin: "offsets look perfect without one", Advice: "look at the grandmaster clock and the LAN to it"},
	{Name: "ptp_offset", Cause: "PTP", What: "offset from the PTP grandmaster", Unit: "ns", Degraded: 1000, DegradedAfter: settled,
		Origin: "IEC/IEEE 61850-9-3: 1 us", Advice: "look for a switch that does not correct PTP's messages"},
	{Name: "disk_free", What: "free space in `state_dir`", Unit: "MiB", Below: true, Degraded: 256,
		Origin: "the log and its snapshots take some MiB", Advice: "make room: `df`, `du -x -d 2 /var`"},
	{Name: "disk_write", What: "time until a small write to `state_dir` is on the disk", Unit: "ms", Degraded: 50, DegradedAfter: time.Minute,
		Origin: "a tenth of the default `election_ms`", Advice: "look for what else writes: `iostat -x 1`"},
	{Name: "disk_failed", What: "`state_dir` takes no write", Degraded: 1, DegradedAfter: 5 * time.Second,
		Origin: "the host cannot lead, and has no vote", Advice: "look for errors of the disk: `dmesg`"},
	{Name: "pressure", What: "time in which work waited for CPU, memory or disk, of the last minute", Unit: "%",
		Origin: "none: a busy host is no sick one, its time-outs are to be doubted", Advice: "look for what else runs: `top`"},
}

// Keep leaves a threshold as it is.
const Keep = -1

// Override of a rule's thresholds by the site: Keep, or 0 to switch one off.
type Override struct {
	Rule              string
	Degraded, Failing int
}

// With gives the rules with the site's thresholds.
func With(overrides []Override) []Rule {
	rules := slices.Clone(Rules)
	for _, o := range overrides {
		if i := slices.IndexFunc(rules, func(r Rule) bool { return r.Name == o.Rule }); i >= 0 {
			rules[i].site = &o
		}
	}
	return rules
}

// Ordered tells whether failing is at least as bad a value of the rule as degraded.
func Ordered(rule string, degraded, failing int) bool {
	below := slices.ContainsFunc(Rules, func(r Rule) bool { return r.Name == rule && r.Below })
	return degraded == failing || below == (failing < degraded)
}

// AtOnce are the rules for a single look: nobody waits whether a value stays.
func AtOnce(rules []Rule) []Rule {
	rules = slices.Clone(rules)
	for i := range rules {
		rules[i].DegradedAfter, rules[i].FailingAfter = 0, 0
	}
	return rules
}

// Names of all rules.
func Names() (list []string) {
	for _, r := range Rules {
		list = append(list, r.Name)
	}
	return list
}

// thresholds for an observation: the site's, then the device's own, then the rule's.
func (r Rule) thresholds(o Observation) (degraded, failing float64) {
	degraded, failing = cmp.Or(o.Degraded, r.Degraded), cmp.Or(o.Failing, r.Failing)
	if r.site != nil && r.site.Degraded != Keep {
		degraded = float64(r.site.Degraded)
	}
	if r.site != nil && r.site.Failing != Keep {
		failing = float64(r.site.Failing)
	}
	return degraded, failing
}

// crossed tells whether a value has reached a threshold; 0 is none.
func (r Rule) crossed(value, threshold float64) bool {
	switch {
	case threshold == 0:
		return false
	case r.Below:
		return value < threshold
	}
	return value >= threshold
}

func (r Rule) plausible(value float64) bool {
	if value-value != 0 { // not a number, or infinite
		return false
	}
	return r.Least == 0 && r.Most == 0 || value >= r.Least && value <= r.Most
}

// amount is a value with its unit, such as "1 error".
func (r Rule) amount(value float64) string {
	unit := r.Unit
	if value == 1 && len(unit) > len("ms") {
		unit = strings.TrimSuffix(unit, "s")
	}
	return strings.TrimSpace(fmt.Sprintf("%.4g %s", value, unit))
}

// reached describes a value that has crossed the threshold, such as "of 50 errors in 24 h or more".
func (r Rule) reached(threshold float64) string {
	if r.Below {
		return r.limit(threshold)
	}
	return "of " + r.limit(threshold) + " or more"
}

// limit describes the threshold, such as "50 errors in 24 h" or "below 256 MiB".
func (r Rule) limit(threshold float64) string {
	text := r.amount(threshold)
	if r.Window > 0 {
		text += fmt.Sprintf(" in %g h", r.Window.Hours())
	}
	if r.Below {
		return "below " + text
	}
	return text
}

// Limits of both states, as the table in the documentation has them; "-" for none, "yes" for what
// is or is not so.
func (r Rule) Limits() (degraded, failing string) {
	limit := func(threshold float64, after time.Duration) string {
		text := r.limit(threshold)
		switch {
		case threshold == 0 && after == 0:
			return "-"
		case threshold == 0:
			text = "the device's own"
		case threshold == 1 && r.Unit == "" && r.Window == 0 && !r.Below && r.Most == 0:
			text = "yes"
		}
		if after > 0 {
			text += fmt.Sprintf(", for %g s", after.Seconds())
		}
		return text
	}
	return limit(r.Degraded, r.DegradedAfter), limit(r.Failing, r.FailingAfter)
}
