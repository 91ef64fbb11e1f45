package ied

import (
	_ "embed"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/iec61850/model"
)

//go:embed alarmpoints.txt
var alarmPointsFile string

// AlarmPoints lists the alarm of each point of AlarmGGIO1, starting with Alm1. `make docs` appends new alarms to the
// file. No line of it may ever be moved or deleted, because gateways are configured with these numbers.
var AlarmPoints = strings.Fields(alarmPointsFile)

const (
	// AlarmListSet is the name of the data set with the alarm list.
	AlarmListSet = "Alarms"
	// alarmSlots is the length of the alarm list, which shares its data set with four summary points.
	alarmSlots = model.MaxMembers - 4
	slotObject = "AlmTxt"
)

// shows reports whether the view shows an alarm with the priority.
func (b *builder) shows(p api.Priority) bool {
	return slices.ContainsFunc(b.view.Alarms, func(a api.Alarm) bool { return a.Priority == p })
}

// active reports whether an alarm's condition holds, even if the alarm is hidden or shelved.
func (b *builder) active(id api.AlarmKind, subject api.Subject) bool {
	return isActive(b.view, id, subject)
}

func isActive(v *api.View, id api.AlarmKind, subject api.Subject) bool {
	key := api.NewAlarm(id, subject, "").Key()
	is := func(a api.Alarm) bool { return a.Key() == key && !a.Clearing }
	return slices.ContainsFunc(v.Alarms, is) || slices.ContainsFunc(v.Suppressed, is)
}

// alarmStamp returns the stamp of a value that shows an alarm.
func (b *builder) alarmStamp(a api.Alarm) model.Stamp {
	s := b.stamp(true)
	if s.Q == model.Good && a.Unknown {
		s.Q = model.Questionable | model.OldData
	} else if s.Q == model.Good && a.SinceMs > 0 && !b.knew(a) {
		s.T = timestamp(b.view, time.UnixMilli(a.SinceMs))
	}
	return s
}

// knew reports whether the previous model has listed the alarm. A later change then has its own time.
func (b *builder) knew(a api.Alarm) bool { return slices.Contains(b.listed, listEntry(a)) }

// listEntry returns an alarm's text in the list. The priority is last, so that the rest identifies the alarm.
func listEntry(a api.Alarm) string {
	return model.Visible(fmt.Sprintf("%s;%s;%s", a.ID, a.Subject, a.Priority))
}

// readList returns the entries of a model's alarm list. m may be nil.
func readList(m *model.Model) []string {
	entries := make([]string, alarmSlots)
	if m == nil {
		return entries
	}
	status := m.Lookup(model.Ref{Domain: m.IED.Name + LogicalDevice, Item: "CALH1$ST"})
	for i := range entries {
		entries[i] = status.Child(slotObject + strconv.Itoa(i+1)).Child("stVal").Value().Text
	}
	return entries
}

// addAlarmList adds the summary and the list of the shown alarms. An alarm keeps its slot until it clears, so each
// report is about one change. If the list is too short, it has the alarms with the highest priority.
func (b *builder) addAlarmList() {
	slots := make([]*api.Alarm, alarmSlots)
	var added []*api.Alarm
	for _, a := range b.view.Alarms[:min(len(b.view.Alarms), alarmSlots)] {
		identity := strings.TrimSuffix(listEntry(a), string(a.Priority))
		i := slices.IndexFunc(b.listed, func(entry string) bool { return strings.HasPrefix(entry, identity) })
		if i >= 0 && slots[i] == nil {
			slots[i] = &a
		} else {
			added = append(added, &a)
		}
	}
	for _, a := range added {
		slots[slices.Index(slots, nil)] = a
	}
	s := b.stamp(true)
	objects := []model.Object{
		model.SPS("GrAlm", !b.fresh || b.shows(api.PriorityUrgent), s).Describe("an urgent alarm is shown"),
		model.SPS("GrWrn", b.shows(api.PriorityHigh), s).Describe("a high alarm is shown"),
		model.SPS("GrInd", b.shows(api.PriorityLow), s).Describe("a low alarm is shown"),
		model.SPS("AlmLstOv", len(b.view.Alarms) > alarmSlots, s).Describe("the list is too short for the alarms"),
	}
	for i, a := range slots {
		o := model.VSS(slotObject+strconv.Itoa(i+1), "", s)
		if a != nil {
			o = model.VSS(o.Name, listEntry(*a), b.alarmStamp(*a))
		}
		objects = append(objects, o.Extension(namespace))
	}
	b.add(AlarmListSet, model.Node{Class: "CALH", Inst: 1, Description: "the alarms of the site"}, objects...)
}

// addAlarmPoints adds a point for each kind of alarm. A point is true while such an alarm is shown for any subject.
func (b *builder) addAlarmPoints() {
	shown := map[string]api.Alarm{}
	for _, a := range b.view.Alarms {
		if other, ok := shown[string(a.ID)]; !ok || other.Unknown {
			shown[string(a.ID)] = a
		}
	}
	n := model.Node{Prefix: "Alarm", Class: "GGIO", Inst: 1, Description: "a point for each kind of alarm"}
	objects := make([]model.Object, len(AlarmPoints))
	for i, id := range AlarmPoints {
		a, raised := shown[id]
		objects[i] = model.SPS("Alm"+strconv.Itoa(i+1), raised, b.alarmStamp(a)).Describe(id)
		b.report(setOf("AlarmPoints", i+1, model.MaxMembers), n, objects[i])
	}
	b.add("", n, objects...)
}
