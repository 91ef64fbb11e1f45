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
	// Text is for operators only. It may change while the condition lasts.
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
	return strings.Join(slices.DeleteFunc([]string{s.Host, s.Guest, s.Component}, func(f string) bool { return f == "" }), "/")
}

// Priority is how soon an operator must act on an alarm.
type Priority string

// The priorities of alarms.
const (
	PriorityUrgent Priority = "urgent" // now
	PriorityHigh   Priority = "high"   // today
	PriorityLow    Priority = "low"    // at the next visit
)

// Priorities lists the priorities, the most pressing first.
var Priorities = []Priority{PriorityUrgent, PriorityHigh, PriorityLow}

// AlarmID is the stable name of a kind of alarm.
type AlarmID string

// AlarmType is an entry of the alarm catalogue.
type AlarmType struct {
	ID       AlarmID
	Priority Priority
	Meaning  string
}

// AlarmCatalogue lists every kind of alarm, except those of HardwareAlarm. OPERATING.md has the same table.
var AlarmCatalogue []AlarmType

func defineAlarm(id AlarmID, priority Priority, meaning string) AlarmID {
	AlarmCatalogue = append(AlarmCatalogue, AlarmType{id, priority, meaning})
	return id
}

// The kinds of alarms.
var (
	AlarmNoLeader = defineAlarm("site.no-leader", PriorityUrgent,
		"The host knows no Raft leader. No guest is started or moved.")
	AlarmWatchdogWithheld = defineAlarm("host.watchdog-withheld", PriorityUrgent,
		"The daemon has stopped petting the watchdog. The host will be reset.")
	AlarmNoLease = defineAlarm("host.no-lease", PriorityUrgent,
		"The leader refuses the host a lease. The host starts no guest.")
	AlarmBridgeSilences = defineAlarm("bridge.silences", PriorityUrgent,
		"The bridge does not connect guests to their network.")
	AlarmGuestNotHeard = defineAlarm("guest.not-heard", PriorityUrgent,
		"The guest sends frames, but they do not reach the station bus.")

	AlarmWatchdogTimeout = defineAlarm("host.watchdog-timeout", PriorityHigh,
		"The watchdog does not run with the configured timeout.")
	AlarmHostSilent = defineAlarm("host.silent", PriorityHigh,
		"A voting host has not answered on any LAN for 10 s.")
	AlarmLANPathLost = defineAlarm("lan.path-lost", PriorityHigh,
		"A host has not answered on one LAN for 10 s.")
	AlarmBridgeDelays = defineAlarm("bridge.delays", PriorityHigh,
		"The bridge blocks a guest's frames for some seconds after each start or move.")
	AlarmBridgeLosesFrames = defineAlarm("bridge.loses-frames", PriorityHigh,
		"The bridge drops some kinds of frames.")
	AlarmGuestPaused = defineAlarm("guest.paused", PriorityHigh,
		"A user has paused the guest.")
	AlarmNoReplica = defineAlarm("disk-copy.none", PriorityHigh,
		"No other server can hold a replica of the guest's disks.")
	AlarmReplicaBehind = defineAlarm("disk-copy.behind", PriorityHigh,
		"The replica of the guest's disks is out of sync.")
	AlarmLogWaiting = defineAlarm("log.waiting", PriorityHigh,
		"The host is not yet a member of the Raft cluster.")
	AlarmLogDisk = defineAlarm("log.disk", PriorityHigh,
		"The disk under the Raft log has failed or is too slow.")
	AlarmLogOtherSite = defineAlarm("log.other-site", PriorityHigh,
		"Another host has the Raft log of a different site.")
	AlarmLogRelease = defineAlarm("log.release", PriorityHigh,
		"The host's release is too old for the site's Raft log.")
	AlarmConfigLocalFile = defineAlarm("config.local-file", PriorityHigh,
		"The host's local configuration file is invalid. The last good one is in use.")
	AlarmConfigNotApplied = defineAlarm("config.not-applied", PriorityHigh,
		"The host cannot read or save the cluster's configuration.")
	AlarmConfigRestartPending = defineAlarm("config.restart-pending", PriorityLow,
		"A changed address, role, hypervisor or watchdog takes effect when the host's daemon is restarted.")
	AlarmServiceFailed = defineAlarm("service.failed", PriorityHigh,
		"A part of the daemon has failed and is being restarted.")
	AlarmCertificateEnded = defineAlarm("certificate.ended", PriorityHigh,
		"A certificate has expired.")
	AlarmCertificateUnreadable = defineAlarm("certificate.unreadable", PriorityHigh,
		"A certificate file cannot be read. The daemon would not restart.")
	AlarmClockOutside = defineAlarm("clock.outside", PriorityHigh,
		"The host's clock is before the start of a certificate's validity.")

	AlarmReplicaSyncing = defineAlarm("disk-copy.being-made", PriorityLow,
		"The replica of the guest's disks is being synchronised.")
	AlarmDrillNotDone = defineAlarm("drill.not-done", PriorityLow,
		"A scheduled drill was refused or has failed.")
	AlarmDrillAwaitsApproval = defineAlarm("drill.awaits-approval", PriorityLow,
		"A drill is waiting for a second user's approval.")
	AlarmFenceUnusable = defineAlarm("fence.unusable", PriorityLow,
		"The host's fence device cannot be used.")
	AlarmFenceDisagrees = defineAlarm("fence.disagrees", PriorityLow,
		"The fence device reports that a running host is off.")
	AlarmCertificateEnds = defineAlarm("certificate.ends", PriorityLow,
		"A certificate expires within 180 days.")
	AlarmLogSetAside = defineAlarm("log.set-aside", PriorityLow,
		"The host's Raft log was damaged and has been replaced.")
	AlarmGuestCPUDiffers = defineAlarm("guest.cpu-differs", PriorityLow,
		"The guest cannot move between some servers, because their CPUs differ.")
	AlarmGuestOldSettings = defineAlarm("guest.old-settings", PriorityLow,
		"A site or host setting has changed the guest's virtual hardware. It applies at the guest's next start.")
	AlarmSourceUnreadable = defineAlarm("source.unreadable", PriorityLow,
		"The daemon cannot read something that it monitors.")
)

// NewAlarm returns an alarm with the priority that the catalogue gives id. An id that is not in the catalogue is urgent.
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
