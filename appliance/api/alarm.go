package api

import (
	"slices"
	"strings"

	"bumpless/ha/plan"
)

// Alarm is a condition that needs an operator. Its ID and Subject identify it for as long as it lasts.
type Alarm struct {
	ID       AlarmID  `json:"id"`
	Subject  Subject  `json:"subject"`
	Priority Priority `json:"priority"`
	// SinceMs is when the condition began, in milliseconds since 1970. It does not change while the condition lasts.
	SinceMs int64 `json:"since_ms"`
	// Text describes the condition to operators. Programs must not parse it. It may change while the condition lasts.
	Text string `json:"text"`
}

// Subject names what an alarm or a RedundancyReason is about. Fields that do not apply are empty.
type Subject struct {
	Host  string `json:"host,omitempty"`
	Guest string `json:"guest,omitempty"`
	// Component is a part of the host or guest, such as a bridge, a LAN or a disk.
	Component string `json:"component,omitempty"`
}

// String returns the fields that are set, separated by slashes.
func (s Subject) String() string {
	return strings.Join(slices.DeleteFunc([]string{s.Host, s.Guest, s.Component}, func(f string) bool {
		return f == ""
	}), "/")
}

// Priority is how soon an operator must act on an alarm.
type Priority string

// The priorities of alarms.
const (
	PriorityUrgent Priority = "urgent" // act now
	PriorityHigh   Priority = "high"   // act today
	PriorityLow    Priority = "low"    // act at the next visit
)

// Priorities lists the priorities, the most pressing first.
var Priorities = []Priority{PriorityUrgent, PriorityHigh, PriorityLow}

// AlarmID is the stable name of a kind of alarm.
type AlarmID string

// AlarmType is an entry of the alarm catalogue.
type AlarmType struct {
	ID       AlarmID
	Priority Priority
	// Meaning states the condition, its consequence, and what the operator should do.
	Meaning string
}

// AlarmCatalogue lists every kind of alarm, except those that HardwareAlarm returns. The alarm reference page is
// generated from it.
var AlarmCatalogue []AlarmType

func defineAlarm(id AlarmID, priority Priority, meaning string) AlarmID {
	AlarmCatalogue = append(AlarmCatalogue, AlarmType{id, priority, meaning})
	return id
}

// The kinds of alarms.
var (
	AlarmNoLeader = defineAlarm("site.no-leader", PriorityUrgent,
		"The host knows no Raft leader, so no guest is started or moved. Check that more than half of the hosts are "+
			"running and can reach each other. On a new site, run `bumpless init`.")
	AlarmWatchdogWithheld = defineAlarm("host.watchdog-withheld", PriorityUrgent,
		"The daemon has stopped petting the watchdog, so the host will be reset. The alarm's text gives the reason. "+
			"Check that the host's guests start again.")
	AlarmNoLease = defineAlarm("host.no-lease", PriorityUrgent,
		"The leader refuses to grant the host a lease, so the host starts no guest. The alarm's text gives the reason.")
	AlarmBridgeSilences = defineAlarm("bridge.silences", PriorityUrgent,
		"The bridge does not connect guests to their network, so their frames are lost. "+
			"Run `bumpless doctor` on the host for the remedy.")
	AlarmGuestNotOnBus = defineAlarm("guest.not-heard", PriorityUrgent, // vocabulary:allow (stable alarm ID)
		"The guest sends frames, but they do not reach the station bus. "+
			"Check the host's bridge, its cable and the switch.")

	AlarmWatchdogTimeout = defineAlarm("host.watchdog-timeout", PriorityHigh,
		"The watchdog does not run with the configured timeout. Run `bumpless doctor` on the host to see which "+
			"timeouts the device supports.")
	AlarmHostSilent = defineAlarm("host.silent", PriorityHigh,
		"A voting host has not answered on any LAN for 10 s. The site may not survive another failure. "+
			"Check the host's power, its daemon and its cables.")
	AlarmLANPathLost = defineAlarm("lan.path-lost", PriorityHigh,
		"A host has not answered on one LAN for 10 s. The hosts now depend on the other LAN. "+
			"Check the cables and the switch.")
	AlarmBridgeDelays = defineAlarm("bridge.delays", PriorityHigh,
		"The bridge blocks a guest's frames for some seconds after each start or move. "+
			"Run `bumpless doctor` on the host for the remedy.")
	AlarmBridgeLosesFrames = defineAlarm("bridge.loses-frames", PriorityHigh,
		"The bridge drops some kinds of frames. Run `bumpless doctor` on the host for the remedy.")
	AlarmGuestPaused = defineAlarm("guest.paused", PriorityHigh,
		"A user has paused the guest, so it provides no protection. Run `bumpless unpause GUEST` to continue it.")
	AlarmNoReplica = defineAlarm("disk-copy.none", PriorityHigh,
		"No other server can hold a replica of the guest's disks, so the guest cannot fail over. "+
			"The alarm's text gives the reason.")
	AlarmReplicaBehind = defineAlarm("disk-copy.behind", PriorityHigh,
		"The replica of the guest's disks is out of sync, so the guest does not fail over automatically. "+
			"Check the replica's host and the LANs.")
	AlarmLogWaiting = defineAlarm("log.waiting", PriorityHigh,
		"The host is not yet a member of the Raft cluster. On a new site, run `bumpless init`. "+
			"Otherwise, follow the alarm's text.")
	AlarmLogDisk = defineAlarm("log.disk", PriorityHigh,
		"The disk that holds the Raft log has failed or is too slow. Check the disk under `state_dir`.")
	AlarmLogOtherSite = defineAlarm("log.other-site", PriorityHigh,
		"Another host has the Raft log of a different site, so the two hosts cannot form a cluster. "+
			"Check which host was set up wrongly.")
	AlarmLogRelease = defineAlarm("log.release", PriorityHigh,
		"The host's release is too old for the site's Raft log. Update the host.")
	AlarmConfigLocalFile = defineAlarm("config.local-file", PriorityHigh,
		"The host's local configuration file is invalid. The last valid version is in use. Correct the file.")
	AlarmConfigNotApplied = defineAlarm("config.not-applied", PriorityHigh,
		"The host cannot read or save the cluster's configuration. The alarm's text gives the reason.")
	AlarmConfigRestartPending = defineAlarm("config.restart-pending", PriorityLow,
		"An address, role, hypervisor or watchdog has changed. Restart the host's daemon to apply the change.")
	AlarmServiceFailed = defineAlarm("service.failed", PriorityHigh,
		"A component of the daemon has failed and is being restarted. See the daemon's log for the cause.")
	AlarmCertificateEnded = defineAlarm("certificate.ended", PriorityHigh,
		"A certificate has expired. Issue a new one with `bumpless pki`.")
	AlarmCertificateUnreadable = defineAlarm("certificate.unreadable", PriorityHigh,
		"A certificate file cannot be read, so the daemon would fail at its next start. Restore the file in `pki_dir`.")
	AlarmClockOutside = defineAlarm("clock.outside", PriorityHigh,
		"The host's clock is before the start of a certificate's validity. Correct the clock.")

	AlarmReplicaSyncing = defineAlarm("disk-copy.being-made", PriorityLow,
		"The replica of the guest's disks is being synchronised. "+
			"The guest cannot fail over until that has finished. No action is needed.")
	AlarmDrillNotDone = defineAlarm("drill.not-done", PriorityLow,
		"A scheduled drill was refused or has failed. The alarm's text gives the reason.")
	AlarmDrillAwaitsApproval = defineAlarm("drill.awaits-approval", PriorityLow,
		"A drill is waiting for a second user's approval. Run `bumpless drill approve ID` as that user.")
	AlarmFenceUnusable = defineAlarm("fence.unusable", PriorityLow,
		"The host's fence device cannot be used, so a failover waits for the full failover delay. "+
			"Run `bumpless fence` for the reason.")
	AlarmFenceDisagrees = defineAlarm("fence.disagrees", PriorityLow,
		"The fence device reports that a running host is off. Check that the configuration names the right device "+
			"for the host.")
	AlarmCertificateEnds = defineAlarm("certificate.ends", PriorityLow,
		"A certificate expires within 180 days. Issue a new one with `bumpless pki`.")
	AlarmLogSetAside = defineAlarm("log.set-aside", PriorityLow,
		"The host's Raft log was damaged and has been replaced. Check the disk under `state_dir`.")
	AlarmGuestCPUDiffers = defineAlarm("guest.cpu-differs", PriorityLow,
		"The guest cannot move between some servers, because their CPUs differ. "+
			"Configure a CPU model that all servers support.")
	AlarmGuestOldSettings = defineAlarm("guest.old-settings", PriorityLow,
		"A site or host setting has changed the guest's virtual hardware. Restart the guest to apply the change.")
	AlarmSourceUnreadable = defineAlarm("source.unreadable", PriorityLow,
		"The daemon cannot read something that it monitors, so a fault there would go unnoticed. "+
			"The alarm's text names the source.")
)

// NewAlarm returns an alarm with the priority that the catalogue gives id. An id that is not in the catalogue is
// urgent.
func NewAlarm(id AlarmID, subject Subject, text string) Alarm {
	a := Alarm{ID: id, Subject: subject, Priority: PriorityUrgent, Text: text}
	if i := slices.IndexFunc(AlarmCatalogue, func(t AlarmType) bool { return t.ID == id }); i >= 0 {
		a.Priority = AlarmCatalogue[i].Priority
	}
	return a
}

// HighPriorityRules lists the health rules whose degraded state already has high priority.
var HighPriorityRules = []string{"lan_link", "prp_nodes", "bus_link", "ptp_source", "ptp_offset", "disk_failed"}

// HardwareAlarm returns the alarm "hardware.RULE" for a health finding that is not OK.
func HardwareAlarm(host string, f plan.Finding) Alarm {
	a := Alarm{
		ID:       AlarmID("hardware." + f.Rule),
		Subject:  Subject{Host: host, Component: f.Component},
		Priority: PriorityLow,
		Text:     "the hardware is " + string(f.State) + ": " + f.Text + "; see `bumpless health`",
	}
	if f.State == plan.Failing || f.State == plan.Degraded && slices.Contains(HighPriorityRules, f.Rule) {
		a.Priority = PriorityHigh
	}
	return a
}

// Alarm returns the first alarm in s with the given id.
func (s Status) Alarm(id AlarmID) (Alarm, bool) {
	if i := slices.IndexFunc(s.Alarms, func(a Alarm) bool { return a.ID == id }); i >= 0 {
		return s.Alarms[i], true
	}
	return Alarm{}, false
}
