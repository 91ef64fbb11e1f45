package model

import (
	"slices"
	"strings"
	"time"

	"bumpless/iec61850/data"
)

// This file has the common data classes of IEC 61850-7-3, Edition 2, with their mandatory attributes.

func basic(bType string, kind data.Kind, size int) *Basic {
	return &Basic{BType: bType, MMS: data.Type{Kind: kind, Size: size}}
}

// Basic types (IEC 61850-8-1, 8.1).
var (
	boolean   = basic("BOOLEAN", data.Boolean, 0)
	int32s    = basic("INT32", data.Integer, 32)
	int8u     = basic("INT8U", data.Unsigned, 8)
	int16u    = basic("INT16U", data.Unsigned, 16)
	int32u    = basic("INT32U", data.Unsigned, 32)
	text129   = basic("VisString129", data.VisibleString, -129)
	text255   = basic("VisString255", data.VisibleString, -255)
	objectRef = basic("ObjRef", data.VisibleString, -129)
	octet6    = basic("Octet6", data.OctetString, 6)
	octet64   = basic("Octet64", data.OctetString, -64)
	quality   = basic("Quality", data.BitString, -13)
	check     = basic("Check", data.BitString, -2)
	timestamp = basic("Timestamp", data.UtcTime, 0)
)

// NewEnum returns an enumeration whose literals are numbered from first.
func NewEnum(name string, first int, literals ...string) *Basic {
	b := basic("Enum", data.Integer, 8)
	b.Enum = name
	for i, l := range literals {
		b.Literals = append(b.Literals, Literal{first + i, l})
	}
	return b
}

// Enumerations of IEC 61850-7-3 and 7-4.
var (
	BehaviourKind = NewEnum("BehaviourModeKind", 1, "on", "on-blocked", "test", "test/blocked", "off")
	HealthKind    = NewEnum("HealthKind", 1, "Ok", "Warning", "Alarm")
	controlModels = NewEnum("CtlModelKind", 0, "status-only", "direct-with-normal-security",
		"sbo-with-normal-security", "direct-with-enhanced-security", "sbo-with-enhanced-security")
	originators = NewEnum("OriginatorCategoryKind", 0, "not-supported", "bay-control", "station-control",
		"remote-control", "automatic-bay", "automatic-station", "automatic-remote", "maintenance", "process")
)

// Values of BehaviourKind.
const (
	On = 1 + iota
	Blocked
	InTest
	TestBlocked
	Off
)

// Values of HealthKind.
const (
	Ok = 1 + iota
	Warning
	Alarm
)

// Values of ctlModel.
const (
	statusOnly  = 0
	sboEnhanced = 4
)

// Stamp is the quality of a status value and the time of its last change.
type Stamp struct {
	Q Quality
	T data.Timestamp
}

// visible returns s as a VisibleString of type t. It replaces other characters by '?' and cuts off the excess.
func visible(t *Basic, s string) data.Value {
	s = strings.Map(func(r rune) rune {
		if r < 0x20 || r > 0x7e {
			return '?'
		}
		return r
	}, s)
	return data.NewText(s[:min(len(s), -t.MMS.Size)])
}

// Visible returns the value that a VSS has for the text s.
func Visible(s string) string { return visible(text255, s).Text }

func status(name, cdc string, t *Basic, v data.Value, s Stamp) Object {
	return Object{Name: name, CDC: cdc, Attributes: []Attribute{
		{Name: "stVal", FC: ST, Trigger: DataChange, Type: t, Value: v},
		{Name: "q", FC: ST, Trigger: QualityChange, Type: quality, Value: s.Q.Value()},
		{Name: "t", FC: ST, Type: timestamp, Value: data.NewTime(s.T)},
	}}
}

// SPS returns a single point status.
func SPS(name string, v bool, s Stamp) Object {
	return status(name, "SPS", boolean, data.NewBool(v), s)
}

// INS returns an integer status.
func INS(name string, v int32, s Stamp) Object {
	return status(name, "INS", int32s, data.NewInt(int64(v)), s)
}

// ENS returns an enumerated status.
func ENS(name string, enum *Basic, v int, s Stamp) Object {
	return status(name, "ENS", enum, data.NewInt(int64(v)), s)
}

// VSS returns a visible string status.
func VSS(name, v string, s Stamp) Object { return status(name, "VSS", text255, visible(text255, v), s) }

func (o Object) with(attributes ...Attribute) Object {
	o.Attributes = slices.Concat(o.Attributes, attributes)
	return o
}

func controlModel(n int64) Attribute {
	return Attribute{Name: "ctlModel", FC: CF, Trigger: DataChange, Type: controlModels, Value: data.NewInt(n)}
}

// ENC returns a controllable enumerated status that accepts no command.
func ENC(name string, enum *Basic, v int, s Stamp) Object {
	return status(name, "ENC", enum, data.NewInt(int64(v)), s).with(controlModel(statusOnly))
}

// SPC returns a controllable single point. Its control model is select-before-operate with enhanced security, and a
// selection lasts for the given time. If that time is 0, the object accepts no command.
func SPC(name string, v bool, s Stamp, selection time.Duration) Object {
	o := status(name, "SPC", boolean, data.NewBool(v), s)
	if selection == 0 {
		return o.with(controlModel(statusOnly))
	}
	zero := func(name string, t *Basic) Attribute { return Attribute{Name: name, Type: t, Value: t.MMS.Zero()} }
	command := []Attribute{
		zero("ctlVal", boolean),
		{Name: "origin", Children: []Attribute{zero("orCat", originators), zero("orIdent", octet64)}},
		zero("ctlNum", int8u), zero("T", timestamp), zero("Test", boolean), zero("Check", check),
	}
	return o.with(
		Attribute{Name: "SBOw", FC: CO, Children: command},
		Attribute{Name: "Oper", FC: CO, Children: command},
		Attribute{Name: "Cancel", FC: CO, Children: command[:len(command)-1]},
		controlModel(sboEnhanced),
		Attribute{Name: "sboTimeout", FC: CF, Trigger: DataChange, Type: int32u, Value: milliseconds(selection)},
	)
}

func milliseconds(d time.Duration) data.Value { return data.NewUint(uint64(d.Milliseconds())) }

// ORG returns an object reference setting.
func ORG(name, reference string) Object {
	return Object{Name: name, CDC: "ORG", Attributes: []Attribute{
		{Name: "setSrcRef", FC: SP, Trigger: DataChange, Type: objectRef, Value: visible(objectRef, reference)},
	}}
}

func text(name string, fc FC, s string) Attribute {
	return Attribute{Name: name, FC: fc, Type: text255, Value: visible(text255, s)}
}

// LPL returns the name plate of LLN0. configRev identifies the structure of the logical device.
func LPL(vendor, swRev, description, configRev string) Object {
	return Object{Name: "NamPlt", CDC: "LPL", Attributes: []Attribute{
		text("vendor", DC, vendor), text("swRev", DC, swRev), text("d", DC, description),
		text("configRev", DC, configRev), text("ldNs", EX, "IEC 61850-7-4:2007"),
	}}
}

// DPL returns the name plate of a physical device. It has an empty serial number, because scanners expect one.
func DPL(vendor, swRev, model, location, name string) Object {
	return Object{Name: "PhyNam", CDC: "DPL", Attributes: []Attribute{
		text("vendor", DC, vendor), text("swRev", DC, swRev), text("serNum", DC, ""), text("model", DC, model),
		text("location", DC, location), text("name", DC, name),
	}}
}

// Describe returns o with a description, which clients read in the attribute d.
func (o Object) Describe(description string) Object {
	o.Description = description
	return o.with(text("d", DC, description))
}

// Extension returns o marked as an object that its node's class does not define (IEC 61850-7-1, 13.4).
func (o Object) Extension(namespace string) Object { return o.with(text("dataNs", EX, namespace)) }
