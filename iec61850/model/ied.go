// Package model describes an IED's data as IEC 61850-7-2 does, and maps it to MMS variables (IEC 61850-8-1). It does no
// I/O.
//
//	IED > Device > Node > Object > Attribute      BAY1LD0/GGIO1.Ind1.stVal, with the functional constraint ST
//	      domain > Node > FC > Object > Attribute   BAY1LD0/GGIO1$ST$Ind1$stVal
//
// An IED holds the structure and the values of one instant. New checks it and returns an immutable Model. The MMS
// server answers from a Model and compares it with the previous Model, and package scl writes it as an ICD file.
package model

import (
	"strconv"
	"time"

	"bumpless/iec61850/data"
)

// IED is an intelligent electronic device.
type IED struct {
	Name                      string
	Vendor, Product, Revision string
	Devices                   []Device
}

// Device is a logical device. Its first node is LLN0, which holds the data sets and the control blocks.
type Device struct {
	Inst     string
	Nodes    []Node
	DataSets []DataSet
	Reports  []ReportControl
	GOOSE    []GOOSEControl
}

// Node is a logical node.
type Node struct {
	Prefix      string
	Class       string // such as "GGIO"
	Inst        int    // 0 for LLN0
	Description string
	Objects     []Object
}

// Name returns the node's name, such as "VmGGIO3".
func (n Node) Name() string {
	if n.Inst == 0 {
		return n.Class
	}
	return n.Prefix + n.Class + strconv.Itoa(n.Inst)
}

// Object is a data object. The functions in cdc.go build the objects of each common data class.
type Object struct {
	Name        string
	CDC         string // such as "SPS"
	Description string
	Attributes  []Attribute
}

// FC is a functional constraint.
type FC string

// Functional constraints.
const (
	MX FC = "MX" // measurands
	ST FC = "ST" // status
	CO FC = "CO" // control
	CF FC = "CF" // configuration
	DC FC = "DC" // description
	SP FC = "SP" // settings
	EX FC = "EX" // name spaces
)

// constraints lists the functional constraints in the sequence of IEC 61850-8-1, 7.3.1.
var constraints = []FC{MX, ST, CO, CF, DC, SP, EX}

// Attribute is a data attribute. It has either a value or children. Children inherit FC and Trigger.
type Attribute struct {
	Name     string
	FC       FC
	Trigger  Trigger
	Type     *Basic // nil for a structure
	Value    data.Value
	Children []Attribute
}

// Basic is a basic type or an enumeration, with its names in SCL and in MMS.
type Basic struct {
	BType string
	MMS   data.Type
	// Enum and Literals are the name and the values of an enumeration.
	Enum     string
	Literals []Literal
}

// Literal is a value of an enumeration.
type Literal struct {
	Ord  int
	Name string
}

// DataSet is an ordered list of data of one logical device.
type DataSet struct {
	Name        string
	Description string
	Members     []Member
}

// MaxMembers is the most members that a data set may have. Common clients accept no more.
const MaxMembers = 100

// Member names the attributes of an object that have one functional constraint, or only one of these attributes.
type Member struct {
	Node, Object string
	FC           FC
	Attribute    string // may be empty
}

// item returns the member's MMS name within its domain.
func (m Member) item() string {
	item := m.Node + "$" + string(m.FC) + "$" + m.Object
	if m.Attribute != "" {
		item += "$" + m.Attribute
	}
	return item
}

// ReportControl configures a group of identical report control blocks. Each block serves one client.
type ReportControl struct {
	Name            string
	Instances       int // 1 to 99; the blocks are named Name01, Name02 and so on
	Buffered        bool
	DataSet         string
	ConfRev         uint32
	Options         Options
	Triggers        Trigger
	BufferTime      time.Duration
	IntegrityPeriod time.Duration
}

// GOOSEControl is a GOOSE control block.
type GOOSEControl struct {
	Name, ID, DataSet string
	ConfRev           uint32
	Enabled           bool
	MAC               [6]byte
	APPID, VLAN       uint16
	Priority          uint8
	MinTime, MaxTime  time.Duration
}
