package api

import (
	"path"
	"slices"
	"strings"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/watchdog/health"
)

// Endpoints for alarms.
var (
	ListAlarms = endpoint[AlarmsRequest, AlarmList](Route{
		Name: "alarms", Effect: EffectRead, Hosts: hosts,
		Summary: "list the alarms of the site",
	})
	AcknowledgeAlarms = endpoint[HandleAlarmsRequest, Accepted](Route{
		Name: "alarm/acknowledge", Effect: EffectOperate,
		Summary: "acknowledge alarms",
	})
	ShelveAlarms = endpoint[HandleAlarmsRequest, Accepted](Route{
		Name: "alarm/shelve", Effect: EffectOperate,
		Summary: "take alarms off the list for a limited time",
	})
	UnshelveAlarms = endpoint[HandleAlarmsRequest, Accepted](Route{
		Name: "alarm/unshelve", Effect: EffectOperate,
		Summary: "return shelved alarms to the list",
	})
)

// AlarmsRequest asks for the site's alarms. All includes those that are hidden as a consequence of another alarm, and
// those that a user has shelved (suppressed for a time).
type AlarmsRequest struct {
	All bool `json:"all,omitempty"`
}

// AlarmList holds the site's alarms, highest priority first. Hidden and Shelved count the alarms that were left out
// because another alarm explains them, or because a user has suppressed them for a time.
type AlarmList struct {
	Alarms  []Alarm `json:"alarms"`
	Hidden  int     `json:"hidden"`
	Shelved int     `json:"shelved"`
}

// HandleAlarmsRequest acknowledges the alarms with the given ID, shelves them for a time, or unshelves them.
// Subject, if set, selects only the alarms about that host, group, guest or component, or with that full subject. If
// an alarm has that full subject, or if Exact is set, no other alarm is selected. All acknowledges every listed alarm
// instead. Shelving needs ForMs and Reason.
type HandleAlarmsRequest struct {
	ID      AlarmID `json:"id,omitempty"`
	Subject string  `json:"subject,omitempty"`
	Exact   bool    `json:"exact,omitempty"`
	All     bool    `json:"all,omitempty"`
	ForMs   int64   `json:"for_ms,omitempty"`
	Reason  string  `json:"reason,omitempty"`
	DryRun  bool    `json:"dry_run,omitempty"`
}

// Alarm is a condition that needs an operator. Its ID and Subject identify it for as long as it lasts.
type Alarm struct {
	ID       AlarmID  `json:"id"`
	Subject  Subject  `json:"subject"`
	Priority Priority `json:"priority"`
	// SinceMs is when the condition began, in milliseconds since 1970. It does not change while the condition lasts.
	SinceMs int64 `json:"since_ms"`
	// Text describes the condition to operators. Programs must not parse it. It may change while the condition lasts.
	Text string `json:"text"`

	// Unknown is true if the host that reported the condition no longer answers, so the condition may be over.
	Unknown bool `json:"unknown,omitempty"`
	// Clearing is true if the condition is no longer observed. The alarm is listed until its off delay has elapsed on
	// every host that has reported it.
	Clearing bool `json:"clearing,omitempty"`
	// Latched is true if the alarm stays listed until a user acknowledges it. Count is how often it has occurred so
	// far.
	Latched bool `json:"latched,omitempty"`
	Count   int  `json:"count,omitempty"`
	// HiddenBy is the id and subject of the alarm of which this one is a consequence. Hides counts the alarms that are
	// hidden as consequences of this one.
	HiddenBy     string    `json:"hidden_by,omitempty"`
	Hides        int       `json:"hides,omitempty"`
	Acknowledged *Handling `json:"acknowledged,omitempty"`
	Shelved      *Handling `json:"shelved,omitempty"`
}

// Key returns the alarm's id and subject.
func (a Alarm) Key() replicated.AlarmKey {
	s := a.Subject
	return replicated.AlarmKey{ID: string(a.ID), Host: s.Host, Group: s.Group, Guest: s.Guest, Component: s.Component}
}

// Handling states who acknowledged or shelved an alarm. Times are in milliseconds since 1970.
type Handling struct {
	By      string `json:"by"`
	AtMs    int64  `json:"at_ms"`
	UntilMs int64  `json:"until_ms,omitempty"` // end of the shelving
	Reason  string `json:"reason,omitempty"`
}

// Subject names what an alarm or a RedundancyReason is about. Fields that do not apply are empty.
type Subject struct {
	Host  string `json:"host,omitempty"`
	Group string `json:"group,omitempty"` // a redundancy group
	Guest string `json:"guest,omitempty"`
	// Component is a part of the host or guest, such as a bridge, a LAN or a disk. It ends with the name of the
	// cause if the alarm has several.
	Component string `json:"component,omitempty"`
}

// String returns the fields that are set, separated by slashes.
func (s Subject) String() string {
	return strings.Join(slices.DeleteFunc([]string{s.Host, s.Group, s.Guest, s.Component}, func(f string) bool {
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
	// On is how long the condition must last before the alarm is raised. Off is how long it must be gone before the
	// alarm is cleared.
	On, Off time.Duration
	// Latched is set for alarms about an event, such as a restart. They stay listed until a user acknowledges them.
	Latched bool
	// Essential alarms are always shown. No other alarm hides them, and users cannot shelve (suppress) them.
	Essential bool
	// SiteWide alarms are about the whole site. Their subject names no host, so the hosts' reports merge into one.
	SiteWide bool
	// FromState alarms follow from the cluster state alone, so every host raises them, and they have no delays. A host
	// that knows the leader lists only its own version, because the other hosts' reports describe an older state.
	FromState bool
	// HiddenBy lists the kinds of alarm that can be the cause of this one. While such a cause is active, this alarm is
	// hidden, provided that the cause is about the whole site, or about a host, guest or group that this alarm
	// concerns. An alarm about a guest also concerns the guest's group and, unless its subject names a host, the
	// guest's host. An alarm about a group also concerns the group's guests.
	HiddenBy []AlarmID
	// Title states the condition, Consequence its effect on the protection, and Remedy what the operator should do.
	Title, Consequence, Remedy string
}

// AlarmCatalogue lists every kind of alarm, except those that HardwareAlarm returns. The alarm reference page is
// generated from it.
var AlarmCatalogue []AlarmType

func defineAlarm(t AlarmType) AlarmID {
	AlarmCatalogue = append(AlarmCatalogue, t)
	return t.ID
}

// Type returns the catalogue entry of id. An id that is not in the catalogue, as from a newer release, is urgent.
func (id AlarmID) Type() AlarmType {
	if i := slices.IndexFunc(AlarmCatalogue, func(t AlarmType) bool { return t.ID == id }); i >= 0 {
		return AlarmCatalogue[i]
	}
	if strings.HasPrefix(string(id), hardwarePrefix) {
		return AlarmType{
			ID:          id,
			Priority:    PriorityLow,
			HiddenBy:    hardwareCauses[id],
			Title:       "A health rule is violated.",
			Consequence: "The server may fail.",
			Remedy:      "Run `bumpless host show` on the host for the readings and the advice.",
		}
	}
	return AlarmType{ID: id, Priority: PriorityUrgent}
}

// Known reports whether id is in the catalogue, or is "hardware." followed by the name of a health rule.
func (id AlarmID) Known() bool {
	return slices.ContainsFunc(AlarmCatalogue, func(t AlarmType) bool { return t.ID == id }) ||
		slices.ContainsFunc(health.Rules, func(r health.Rule) bool { return string(id) == hardwarePrefix+r.Name })
}

// NewAlarm returns an alarm with the priority that the catalogue gives its kind. text may quote errors; see PlainText.
func NewAlarm(kind AlarmKind, subject Subject, text string) Alarm {
	c := kind.cause()
	if c.Name != "" {
		subject.Component = path.Join(subject.Component, c.Name)
	}
	return Alarm{ID: c.ID, Subject: subject, Priority: c.Priority, Text: PlainText(text)}
}

const hardwarePrefix = "hardware."

// hardwareCauses lists, for hardware alarms, the other alarms that can cause and therefore hide them. See
// AlarmType.HiddenBy.
var hardwareCauses = map[AlarmID][]AlarmID{
	"hardware.lan_link": {AlarmLANLost},
	"hardware.bus_link": {AlarmBridgeDisconnected},
}

// HighPriorityRules lists the hardware checks whose alarm has high priority even if the component is only degraded.
var HighPriorityRules = []string{"lan_link", "prp_nodes", "bus_link", "ptp_source", "ptp_offset", "disk_failed"}

// HardwareEntry represents the alarms of all health rules in the alarm reference.
const HardwareEntry AlarmID = hardwarePrefix + "RULE"

// Entry returns the id under which the alarm reference describes id.
func (id AlarmID) Entry() AlarmID {
	listed := slices.ContainsFunc(AlarmCatalogue, func(t AlarmType) bool { return t.ID == id })
	if !listed && strings.HasPrefix(string(id), hardwarePrefix) {
		return HardwareEntry
	}
	return id
}

// HardwareAlarm returns the alarm "hardware.RULE" for a health finding that is not OK. A finding about a whole sensor
// source has no rule, and gives AlarmSourceUnreadable.
func HardwareAlarm(host string, f plan.Finding) Alarm {
	a := Alarm{
		ID:       AlarmID(hardwarePrefix + f.Rule),
		Subject:  Subject{Host: host, Component: f.Component},
		Priority: PriorityLow,
		Text:     "the hardware is " + string(f.State) + ": " + f.Text + "; see `bumpless host show`",
	}
	if f.Rule == "" {
		a.ID = AlarmSourceUnreadable
	}
	if f.State == plan.Failing || f.State == plan.Degraded && slices.Contains(HighPriorityRules, f.Rule) {
		a.Priority = PriorityHigh
	}
	return a
}

// Alarm returns the first alarm in s of the given kind.
func (s Status) Alarm(kind AlarmKind) (Alarm, bool) {
	if i := slices.IndexFunc(s.Alarms, func(a Alarm) bool { return a.Is(kind) }); i >= 0 {
		return s.Alarms[i], true
	}
	return Alarm{}, false
}

// HostReport is what a host observes. It is sent with the pings between the hosts, so it needs no quorum. Every field
// is limited in size, because a report is sent twice a second.
type HostReport struct {
	Boot   string `json:"boot"`             // changes each time the host boots
	Leader string `json:"leader,omitempty"` // the Raft leader that the host knows
	// ContactsS has the seconds since the host last granted each server a lease. It is null unless the host leads.
	ContactsS map[string]float64 `json:"contacts_s,omitempty"`
	// Paths has one entry for each other host and LAN.
	Paths []PathReport `json:"paths,omitempty"`
	// Alarms are the host's most pressing alarms, at most MaxReportedAlarms. Omitted counts the others, and
	// OmittedSinceMs is when the first one was omitted.
	Alarms         []Alarm `json:"alarms,omitempty"`
	Omitted        int     `json:"omitted,omitempty"`
	OmittedSinceMs int64   `json:"omitted_since_ms,omitempty"`
	// Guests is what the host observes of the guests. It is null for a witness.
	Guests *GuestsReport `json:"guests,omitempty"`
	// Replicas has an entry for each guest whose disks the host mirrors.
	Replicas map[string]ReplicaProgress `json:"replicas,omitempty"`
	// Standbys has an entry for each of the host's guests whose standby the host keeps current.
	Standbys map[string]StandbyReport `json:"standbys,omitempty"`
}

// StandbyReport is the latest report of the migrator that keeps a guest's standby current.
type StandbyReport struct {
	// ID identifies the standby. The report is obsolete if the cluster state lists no standby with this ID.
	ID string `json:"id"`
	// Warm is true once all of the guest's memory has been copied. Until then, CopiedPercent is the progress.
	Warm          bool `json:"warm"`
	CopiedPercent int  `json:"copied_percent"`
	// LagBytes is the memory that a move would still have to send, and LagMs is how far the copy is behind the guest.
	LagBytes int64   `json:"lag_bytes"`
	LagMs    float64 `json:"lag_ms"`
	// MoveMs estimates the time from the start of a move until the guest runs on the other server.
	MoveMs float64 `json:"move_ms"`
	// LinkBytesPerS and CPUPercent are the standby's cost on the guest's host. 100 % is one CPU.
	LinkBytesPerS float64 `json:"link_bytes_per_s"`
	CPUPercent    float64 `json:"cpu_percent"`
	// AgeMs is the time from the process's report until the HostReport was made. The process reports once a second.
	AgeMs int64 `json:"age_ms"`
}

// PathReport is the state of the path to another host over one LAN.
type PathReport struct {
	To  string `json:"to"`
	LAN string `json:"lan"` // see LANName
	Up  bool   `json:"up"`
	// For is how long the path has been up or down. SinceMs is the start of that time, in milliseconds since 1970.
	For     time.Duration `json:"for_ns"`
	SinceMs int64         `json:"since_ms"`
	// NoDatagrams is true if the path is up, but UDP on port 7001 has had no answer for as long as a lost path needs to
	// raise an alarm.
	NoDatagrams bool `json:"no_datagrams,omitempty"`
}

// AgedReport is a HostReport and the time since its host made it.
type AgedReport struct {
	HostReport
	Age time.Duration `json:"age_ns"`
}

// Bounds of a HostReport.
const (
	MaxReportedAlarms = 64
	MaxAlarmText      = replicated.MaxAlarmText
	MaxReportedPaths  = 2 * replicated.MaxHosts
)
