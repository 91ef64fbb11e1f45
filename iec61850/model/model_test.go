package model

import (
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/iec61850/data"
)

func example(closed bool, s Stamp) IED {
	return IED{Name: "BAY1", Devices: []Device{{
		Inst: "LD0",
		Nodes: []Node{
			{Class: "LLN0", Objects: []Object{ENC("Mod", BehaviourKind, On, Stamp{}), LPL("v", "1", "", "2")}},
			{Class: "GGIO", Inst: 1, Objects: []Object{SPS("Ind1", closed, s), SPC("SPCSO1", false, s, time.Second)}},
		},
		DataSets: []DataSet{{Name: "Status", Members: []Member{{Node: "GGIO1", Object: "Ind1", FC: ST}}}},
		Reports:  []ReportControl{{Name: "Status", Instances: 2, Buffered: true, DataSet: "Status", ConfRev: 1}},
		GOOSE:    []GOOSEControl{{Name: "Out", DataSet: "Status"}},
	}}}
}

func build(t *testing.T, ied IED) *Model {
	t.Helper()
	m, err := New(ied)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestEveryNameHasAValueOfItsType(t *testing.T) {
	m := build(t, example(true, Stamp{}))
	names := m.Names("BAY1LD0")
	for _, want := range []string{
		"GGIO1", "GGIO1$ST", "GGIO1$ST$Ind1$stVal", "GGIO1$CO$SPCSO1$Oper$origin$orCat", "GGIO1$CF$SPCSO1$ctlModel",
		"LLN0$EX$NamPlt$ldNs", "LLN0$GO$Out$DstAddress$APPID",
	} {
		if _, ok := slices.BinarySearch(names, want); !ok {
			t.Errorf("Names() lacks %s", want)
		}
	}
	for _, name := range names {
		v := m.Lookup(Ref{"BAY1LD0", name})
		if err := v.Type().Check(v.Value()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, ref := range []Ref{{"BAY1LD0", ""}, {"BAY1LD0", "GGIO1$"}, {"BAY1LD0", "LLN0$CO"}, {"other", "LLN0"}} {
		if m.Lookup(ref) != nil {
			t.Errorf("Lookup(%v) finds a variable", ref)
		}
	}
	if r := m.Reports(); len(r) != 2 || r[1].Ref.Item != "LLN0$BR$Status02" || r[1].DataSet.Item != "LLN0$Status" {
		t.Errorf("Reports() = %+v", r)
	}
}

func TestChanges(t *testing.T) {
	before := build(t, example(false, Stamp{}))
	for _, c := range []struct {
		after IED
		want  Trigger
	}{
		{example(false, Stamp{T: data.Timestamp{Seconds: 1}}), 0},
		{example(true, Stamp{}), DataChange},
		{example(false, Stamp{Q: Invalid}), QualityChange},
		{example(true, Stamp{Q: Invalid}), DataChange | QualityChange},
	} {
		after := build(t, c.after)
		if got := after.Changes(before, Ref{"BAY1LD0", "GGIO1$ST$Ind1"}); got != c.want || !after.SameStructure(before) {
			t.Errorf("Changes() = %b, SameStructure() = %v; want %b, true", got, after.SameStructure(before), c.want)
		}
	}
}

func TestStructureChanges(t *testing.T) {
	for what, change := range map[string]func(*Device){
		"node":     func(d *Device) { d.Nodes = append(d.Nodes, Node{Class: "GGIO", Inst: 2}) },
		"type":     func(d *Device) { d.Nodes[1].Objects[0] = INS("Ind1", 0, Stamp{}) },
		"member":   func(d *Device) { d.DataSets[0].Members[0].Attribute = "q" },
		"revision": func(d *Device) { d.Reports[0].ConfRev++ },
	} {
		ied := example(false, Stamp{})
		change(&ied.Devices[0])
		if build(t, ied).SameStructure(build(t, example(false, Stamp{}))) {
			t.Errorf("another %s gives the same structure", what)
		}
	}
}

func TestNewRejects(t *testing.T) {
	for want, change := range map[string]func(*Device){
		"not LLN0":         func(d *Device) { d.Nodes = d.Nodes[1:] },
		`"GGIO1" is`:       func(d *Device) { d.Nodes = append(d.Nodes, d.Nodes[1]) },
		`"a$b" is`:         func(d *Device) { d.Nodes[1].Objects[1].Name = "a$b" },
		"too long":         func(d *Device) { d.Nodes[1].Objects[1].Name = strings.Repeat("a", 50) },
		"does not fit":     func(d *Device) { d.Nodes[1].Objects[0] = ENS("Ind1", HealthKind, 300, Stamp{}) },
		"no variable":      func(d *Device) { d.DataSets[0].Members[0].FC = MX },
		"101 members":      func(d *Device) { d.DataSets[0].Members = slices.Repeat(d.DataSets[0].Members, 101) },
		"no data set None": func(d *Device) { d.Reports[0].DataSet = "None" },
	} {
		ied := example(false, Stamp{})
		change(&ied.Devices[0])
		if _, err := New(ied); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New() = %v; want %q", err, want)
		}
	}
}

func TestFlagsOnTheWire(t *testing.T) {
	for _, c := range []struct {
		got  data.Value
		want []byte
	}{
		{(DataChange | Interrogation).Value(), []byte{0x44}},
		{(OptSequenceNumber | OptConfRev).Value(), []byte{0x40, 0x80}},
		{Invalid.Value(), []byte{0x40, 0}},
		{(Questionable | OldData | Test).Value(), []byte{0xc1, 0x10}},
	} {
		if !slices.Equal(c.got.Bytes, c.want) {
			t.Errorf("bits = %x; want %x", c.got.Bytes, c.want)
		}
	}
	if TriggerOf(Integrity.Value()) != Integrity || OptionsOf(OptEntryID.Value()) != OptEntryID {
		t.Error("flags do not survive a round trip")
	}
}

func TestTextIsMadeVisible(t *testing.T) {
	got := VSS("Text", "Köln\n"+strings.Repeat("x", 300), Stamp{}).Attributes[0].Value.Text
	if len(got) != 255 || !strings.HasPrefix(got, "K?ln?x") {
		t.Errorf("stVal = %q", got)
	}
}
