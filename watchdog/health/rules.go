package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Rule defines the thresholds for one kind of measurement.
type Rule struct {
	Name string // the rule's name in the configuration
	What string // a description of the measurement
	Unit string
	// Below is true if low values are bad.
	Below bool
	// Window, if not 0, marks the value as a counter. The thresholds then apply to its increase within Window.
	Window time.Duration
	// OfDaemon is true if the sensor's counter restarts at 0 with each start of the daemon. The thresholds then apply
	// to the sum of the counts since the host booted.
	OfDaemon bool
	// Degraded and Failing are the thresholds at which these states begin. 0 disables a threshold.
	Degraded, Failing float64
	// site, if not nil, holds configured thresholds. They take precedence over the device's and the rule's.
	site *Override
	// DegradedAfter and FailingAfter are how long a threshold must stay crossed before the state changes.
	DegradedAfter, FailingAfter time.Duration
	// Least and Most bound the plausible values. A value outside means a broken sensor. If both are 0, there is no
	// bound.
	Least, Most float64
	// Cause names a cause that may affect other hosts too, such as "heat". It is empty for a local fault.
	Cause string
	// Origin is the source of the thresholds, or the reason for them.
	Origin string
	Advice string
}

const (
	day = 24 * time.Hour
	// settled is how long a threshold must stay crossed to rule out a transient.
	settled = 30 * time.Second
)

// Rules lists all rules with their default thresholds. A test checks the table in the documentation against it.
//
// Corrected memory errors alone never make a host Failing. A third of all servers have one within a year, and at most
// 4 % of those servers have an uncorrected error.
var Rules = []Rule{
	{
		Name: "memory_uncorrected", Unit: "errors", Failing: 1,
		What:   "uncorrected memory errors since boot that the server survived",
		Origin: "Dell recommends a cold reboot after any such error, to repair the memory row",
		Advice: "drain the host and switch it off and on: a cold start repairs or disables the faulty memory row",
	},
	{
		Name: "memory_corrected", Unit: "errors", Window: day, Degraded: 50,
		What:   "corrected memory errors of a controller or module",
		Origin: "rasdaemon takes a page offline after 50 in 24 h",
		Advice: "plan to replace the memory module; the host can stay in service",
	},
	{
		Name: "memory_retired", Unit: "pages", Degraded: 1,
		What:   "memory pages that the kernel has taken out of use",
		Origin: "pages are also retired for corrected errors, so they do not prove damage",
		Advice: "plan to replace the memory module; the host can stay in service",
	},
	{
		Name: "machine_check", Unit: "errors", Failing: 1, OfDaemon: true,
		What:   "uncorrected machine checks since boot that the server survived",
		Origin: "Intel SDM 3B, IA32_MCi_STATUS: the UC bit marks an uncorrected error",
		Advice: "drain the host, and check the kernel's log for machine checks, and the BMC's event log",
	},
	{
		Name: "nvme_damage", Failing: 1,
		What:   "an NVMe disk is read-only, or reports degraded reliability, or has media errors and few spare blocks",
		Origin: "NVMe, SMART log page 02h: critical warning bits 0, 2 and 3",
		Advice: "drain the host and replace the disk",
	},
	{
		Name: "nvme_warning", Degraded: 1,
		What:   "an NVMe disk reports few spare blocks, overheating, or a failed cache backup",
		Origin: "NVMe, SMART log page 02h: critical warning bits 0, 1 and 4",
		Advice: "plan to replace the disk; if it is overheating, check the fans and filters",
	},
	{
		Name: "nvme_used", Unit: "%", Degraded: 100,
		What:   "used share of an NVMe disk's rated life",
		Origin: "NVMe, SMART log page 02h: percentage used; a disk may still work above 100",
		Advice: "plan to replace the disk",
	},
	{
		Name: "nvme_media_errors", Unit: "errors", Window: day, Degraded: 1,
		What:   "data that an NVMe disk could not read",
		Origin: "a healthy disk has no media errors",
		Advice: "plan to replace the disk",
	},
	{
		Name: "sata_damage", Failing: 1,
		What:   "a SATA disk predicts its own failure, or a pre-failure attribute has reached the vendor's threshold",
		Origin: "ACS-3, 7.48: SMART RETURN STATUS",
		Advice: "drain the host and replace the disk",
	},
	{
		Name: "sata_unreadable", Unit: "sectors", Degraded: 1,
		What:   "sectors that a SATA disk cannot read now (SMART 197, 198)",
		Origin: "Backblaze investigates any count above 0",
		Advice: "plan to replace the disk",
	},
	{
		Name: "sata_errors", Unit: "errors", Window: day, Degraded: 1,
		What:   "reallocated sectors, errors and timeouts of a SATA disk (SMART 5, 187, 188)",
		Origin: "Backblaze investigates any count above 0; an old count that does not grow is ignored",
		Advice: "plan to replace the disk",
	},
	{
		Name: "temperature", Cause: "heat", Unit: "C",
		DegradedAfter: time.Minute, FailingAfter: settled, Least: -60, Most: 120,
		What:   "temperature of CPU, disk, memory or network card",
		Origin: "the chip's own `_max` and `_crit`",
		Advice: "check the fans, filters and room cooling; run `bumpless host drain` if the host stays hot",
	},
	{
		Name: "board_temperature", Cause: "heat", Unit: "C", Least: -60, Most: 120,
		What:   "temperature at the mainboard's sensor chip, which often has unconnected inputs",
		Origin: "no default; set a threshold if the inputs on your board are connected",
		Advice: "check the fans, filters and room cooling",
	},
	{
		Name: "fan", Degraded: 1, DegradedAfter: settled,
		What:   "a fan is below its minimum speed, or its alarm is set",
		Origin: "the chip's own `_min` and `_alarm`",
		Advice: "replace the fan",
	},
	{
		Name: "bmc_temperature", Cause: "heat", Degraded: 1,
		Failing: 2, DegradedAfter: time.Minute, FailingAfter: settled, Most: 3,
		What:   "a BMC's temperature sensor: 1 non-critical, 2 critical, 3 non-recoverable",
		Origin: "the sensor's own thresholds",
		Advice: "check the fans, filters and room cooling; run `bumpless host drain` if the host stays hot",
	},
	{
		Name: "bmc_cold", Cause: "cold", Degraded: 1, DegradedAfter: time.Minute,
		What:   "a BMC's temperature sensor is below its lower threshold",
		Origin: "the sensor's own thresholds; moving guests away would only cool the server further",
		Advice: "check the room's heating",
	},
	{
		Name: "bmc_sensor", Degraded: 1,
		What:   "the BMC reports a fault of a power supply, fan, voltage, memory or redundancy",
		Origin: "the sensor's own thresholds and states",
		Advice: "check the BMC's event log; replace the part, or restore the power supply's input",
	},
	{
		Name: "pcie_errors", Unit: "errors", Window: day, Failing: 1,
		What: "uncorrected PCIe errors of a disk or network card",
		Origin: "PCIe base specification, 6.2: a transaction was lost; corrected errors are ignored, " +
			"because healthy machines have thousands",
		Advice: "drain the host; reseat or replace the card",
	},
	{
		Name: "pcie_lanes", Unit: "lanes", Degraded: 1, DegradedAfter: settled,
		What:   "PCIe lanes that a disk or network card has lost since it was first seen",
		Origin: "a link that retrains with fewer lanes has bad contacts",
		Advice: "reseat the card",
	},
	{
		Name: "lan_link", Cause: "LAN", Degraded: 1, DegradedAfter: 5 * time.Second,
		What:   "a LAN's port, or a leg of a PRP pair, has no link",
		Origin: "redundancy is lost",
		Advice: "check the cable and the switch",
	},
	{
		Name: "prp_nodes", Cause: "LAN", Unit: "%", Degraded: 100, DegradedAfter: settled,
		What:   "share of nodes that are no longer seen on one leg of a PRP pair, but still on the other",
		Origin: "if all nodes are missing, this host's path to the LAN has failed; if only some, their paths have",
		Advice: "check the switch that this leg is connected to; the port itself has a link",
	},
	{
		Name: "bus_link", Cause: "station bus", Degraded: 1, Failing: 1, FailingAfter: settled,
		What: "the station bus has no link",
		Origin: "guests are cut off; 30 s distinguishes a rebooting switch from a dead port, and gives the " +
			"other host time to report the same fault",
		Advice: "check the cable and the switch",
	},
	{
		Name: "link_errors", Unit: "frames", Window: time.Hour, Degraded: 360,
		What:   "corrupted frames that a port received",
		Origin: "IEEE 802.3, 40: a bit error rate of 10^-10 is 360 errors per hour at 1 Gbit/s",
		Advice: "replace the cable or the transceiver",
	},
	{
		Name: "ptp_source", Cause: "PTP", Degraded: 1, DegradedAfter: settled,
		What:   "PTP has no grandmaster",
		Origin: "the reported offset looks perfect without a grandmaster",
		Advice: "check the grandmaster clock and the network path to it",
	},
	{
		Name: "ptp_offset", Cause: "PTP", Unit: "ns", Degraded: 1000, DegradedAfter: settled,
		What:   "offset from the PTP grandmaster",
		Origin: "IEC/IEEE 61850-9-3: 1 us",
		Advice: "look for a switch that does not correct PTP messages for its delay",
	},
	{
		Name: "disk_free", Unit: "MiB", Below: true, Degraded: 256,
		What:   "free space in `state_dir`",
		Origin: "the Raft log and its snapshots need a few MiB",
		Advice: "free some disk space; see `df` and `du -x -d 2 /var`",
	},
	{
		Name: "disk_write", Unit: "ms", Degraded: 50, DegradedAfter: time.Minute,
		What:   "latency of a small synchronous write to `state_dir`",
		Origin: "a tenth of the default `election_ms`",
		Advice: "check what else writes to the disk with `iostat -x 1`",
	},
	{
		Name: "disk_failed", Degraded: 1, DegradedAfter: 5 * time.Second,
		What:   "writes to `state_dir` fail",
		Origin: "the host can neither vote nor become the Raft leader",
		Advice: "check the kernel's log for disk errors",
	},
	{
		Name: "pressure", Unit: "%",
		What:   "share of the last minute in which tasks waited for CPU, memory or disk",
		Origin: "no default; a busy host is not faulty, but its timeouts are less reliable",
		Advice: "check what else runs on the host with `top`",
	},
}

// Keep is the value in an Override that leaves a threshold unchanged.
const Keep = -1

// Override holds the configured thresholds for one rule. Keep leaves a threshold unchanged, and 0 disables it.
type Override struct {
	Rule              string
	Degraded, Failing int
}

// With returns the default rules with the overrides applied.
func With(overrides []Override) []Rule {
	rules := slices.Clone(Rules)
	for _, o := range overrides {
		if i := slices.IndexFunc(rules, func(r Rule) bool { return r.Name == o.Rule }); i >= 0 {
			rules[i].site = &o
		}
	}
	return rules
}

// Ordered reports whether the failing threshold is at least as severe as the degraded threshold for the named rule.
func Ordered(rule string, degraded, failing int) bool {
	below := slices.ContainsFunc(Rules, func(r Rule) bool { return r.Name == rule && r.Below })
	return degraded == failing || below == (failing < degraded)
}

// AtOnce returns the rules without their delays, for a one-time check that cannot wait for a value to persist.
func AtOnce(rules []Rule) []Rule {
	rules = slices.Clone(rules)
	for i := range rules {
		rules[i].DegradedAfter, rules[i].FailingAfter = 0, 0
	}
	return rules
}

// Names returns the names of all rules.
func Names() (list []string) {
	for _, r := range Rules {
		list = append(list, r.Name)
	}
	return list
}

// thresholds returns the thresholds for o. The configuration has precedence, then the device, then the rule.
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

// crossed reports whether value has reached threshold. A threshold of 0 is disabled.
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

// amount formats a value with its unit, such as "1 error".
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

// Limits formats both thresholds for the table in the documentation. It returns "-" for a disabled threshold and "yes"
// for a boolean condition.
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
