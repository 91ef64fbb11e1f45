package ied

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend"
	"bumpless/iec61850/data"
	"bumpless/iec61850/model"
)

const (
	// LogicalDevice is the instance name of the only logical device.
	LogicalDevice = "LD0"
	product       = "Bumpless"
	// namespace marks the data objects that IEC 61850-7-4 does not define.
	namespace = "Bumpless:2026"
	// reportInstances is the number of buffered control blocks of each data set, and also of its unbuffered blocks.
	reportInstances = 4
	selectTimeout   = 30 * time.Second

	interlockSet  = "Interlock"
	goosePriority = 4 // the default of IEC 61850-8-1, annex C
	gooseMinTime  = 4 * time.Millisecond
	gooseMaxTime  = time.Second
)

// Build returns the model of a snapshot. previous is the model of the snapshot before, or nil. It gives the
// timestamps of the values that have not changed.
func (d Device) Build(s frontend.Snapshot, now time.Time, previous *model.Model) (*model.Model, error) {
	b := builder{Device: d, view: s.View, now: now, fresh: s.Fresh, listed: readList(previous)}
	b.device.Inst = LogicalDevice
	if s.View == nil {
		b.view = &api.View{}
	} else if s.Fresh {
		b.now = time.UnixMilli(s.AtMs)
	}
	b.addDevice()
	b.addChannels()
	b.addSite()
	b.addAlarmList()
	b.addAlarmPoints()
	b.addHosts()
	b.addGuests()
	b.addStreams()
	b.addControlBlocks()
	ied := model.IED{
		Name: d.Name, Vendor: product, Product: product, Revision: b.view.Release, Devices: []model.Device{b.device},
	}
	if previous != nil {
		ied.KeepTimes(previous)
	}
	return model.New(ied)
}

// builder builds one model.
type builder struct {
	Device
	view   *api.View
	fresh  bool
	now    time.Time
	listed []string // the alarm list of the previous model
	device model.Device
}

// stamp returns the quality and the time of a value that the view knows, or does not know.
func (b *builder) stamp(known bool) model.Stamp {
	s := model.Stamp{T: timestamp(b.view, b.now)}
	switch {
	case !b.fresh:
		s.Q = model.Invalid | model.OldData
	case !known:
		s.Q = model.Invalid
	}
	return s
}

// agreed is like stamp, for a value from the Raft log. A host without a leader may have missed a change.
func (b *builder) agreed(known bool) model.Stamp {
	s := b.stamp(known)
	if s.Q == model.Good && b.view.Leader == "" {
		s.Q = model.Questionable | model.OldData
	}
	return s
}

// certain is the stamp of a value that does not depend on the view.
func (b *builder) certain() model.Stamp { return model.Stamp{T: timestamp(b.view, b.now)} }

// timestamp returns t with the quality that the clock has in the view. v may be nil.
func timestamp(v *api.View, t time.Time) data.Timestamp {
	quality := byte(data.AccuracyUnspecified)
	if v == nil || !v.ClockSynchronised {
		quality |= data.ClockNotSynchronised
	}
	return data.At(t, quality)
}

// permit returns a point whose value true is good news. The value is false unless its quality is good, because many
// clients ignore the quality.
func permit(name string, v bool, s model.Stamp) model.Object {
	return model.SPS(name, v && s.Q == model.Good, s)
}

// health is like permit, for a value of model.HealthKind.
func health(name string, v int, s model.Stamp) model.Object {
	if s.Q != model.Good {
		v = max(v, model.Warning)
	}
	return model.ENS(name, model.HealthKind, v, s)
}

// add adds a logical node, and its status objects to the data set with the given name.
func (b *builder) add(set string, n model.Node, objects ...model.Object) {
	for _, o := range objects {
		b.report(set, n, o)
	}
	if n.Class != "LPHD" {
		n.Objects = append(n.Objects, model.ENS("Beh", model.BehaviourKind, model.On, b.certain()))
	}
	n.Objects = append(n.Objects, objects...)
	b.device.Nodes = append(b.device.Nodes, n)
}

// report adds an object to a data set, unless the name of the data set is "" or the object has no status.
func (b *builder) report(set string, n model.Node, o model.Object) {
	if set == "" || o.Attributes[0].FC != model.ST {
		return
	}
	i := slices.IndexFunc(b.device.DataSets, func(s model.DataSet) bool { return s.Name == set })
	if i < 0 {
		i, b.device.DataSets = len(b.device.DataSets), append(b.device.DataSets, model.DataSet{Name: set})
	}
	s := &b.device.DataSets[i]
	s.Members = append(s.Members, model.Member{Node: n.Name(), Object: o.Name, FC: model.ST})
}

// setOf returns the name of the data set for a number, if each data set covers a range of size numbers. So nothing
// moves to another data set when something else comes or goes.
func setOf(name string, number, size int) string { return name + strconv.Itoa((number-1)/size+1) }

// addControlBlocks adds the control blocks of all data sets, and the name plate with the revision of the whole model.
func (b *builder) addControlBlocks() {
	const options = model.OptSequenceNumber | model.OptTimestamp | model.OptReason | model.OptDataSet | model.OptConfRev
	for _, s := range b.device.DataSets {
		r := model.ReportControl{
			Name: "urcb" + s.Name, Instances: reportInstances, DataSet: s.Name, ConfRev: revision(s), Options: options,
			Triggers: model.DataChange | model.QualityChange | model.Integrity | model.Interrogation,
		}
		buffered := r
		buffered.Name, buffered.Buffered = "brcb"+s.Name, true
		buffered.Options |= model.OptEntryID | model.OptBufferOverflow
		b.device.Reports = append(b.device.Reports, buffered, r)
	}
	if g := b.GOOSE; g != nil {
		s := b.interlockSet()
		b.device.DataSets = append(b.device.DataSets, s)
		b.device.GOOSE = []model.GOOSEControl{{
			Name: config.OwnGOOSEBlock, ID: b.Name, DataSet: s.Name, ConfRev: revision(s), Enabled: true, MAC: g.MAC,
			APPID: g.APPID, VLAN: g.VLAN, Priority: goosePriority, MinTime: gooseMinTime, MaxTime: gooseMaxTime,
		}}
	}
	zero := &b.device.Nodes[0]
	zero.Objects = append(zero.Objects,
		model.LPL(product, b.view.Release, b.Host+" in "+b.Site, fmt.Sprint(revision(b.device.DataSets...))))
}

// interlockSet returns the data set of the GOOSE stream. It does not depend on the guests or the other hosts, because a
// relay rejects a stream whose confRev has changed.
func (b *builder) interlockSet() model.DataSet {
	s := model.DataSet{Name: interlockSet}
	host := hostNode(b.Number, b.Host).Name()
	for _, m := range [][2]string{
		{"SiteGGIO1", "Ind1"}, {"SiteGGIO1", "Ind2"}, {"SiteGGIO1", "Ind3"}, {"SiteGGIO1", "Ind4"},
		{"SiteGGIO1", "Ind5"}, {"CALH1", "GrAlm"}, {host, "Ind1"}, {host, "Ind2"}, {host, "Ind3"},
	} {
		for _, attribute := range []string{"stVal", "q"} {
			s.Members = append(s.Members, model.Member{Node: m[0], Object: m[1], FC: model.ST, Attribute: attribute})
		}
	}
	return s
}

// revision returns a confRev from 1 to 2^31-1. It is a hash of the members, so it needs no state: it is the same after
// a restart, on a replaced machine and in the ICD file.
func revision(sets ...model.DataSet) uint32 {
	h := fnv.New32a()
	for _, s := range sets {
		for _, m := range s.Members {
			h.Write([]byte(m.Node + "." + m.Object + "." + m.Attribute + " "))
		}
	}
	return max(1, h.Sum32()>>1)
}
