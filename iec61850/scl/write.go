package scl

import (
	"encoding/xml"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"bumpless/iec61850/data"
	"bumpless/iec61850/model"
)

// element is an XML element of the file that ICD writes.
type element struct {
	name       string
	attributes []string // names and values, alternating
	children   []element
	text       string
}

// el returns an element. It omits the attributes whose value prints as "".
func el(name string, attributes ...any) element {
	e := element{name: name}
	for pair := range slices.Chunk(attributes, 2) {
		if value := fmt.Sprint(pair[1]); value != "" {
			e.attributes = append(e.attributes, fmt.Sprint(pair[0]), value)
		}
	}
	return e
}

func (e element) with(children ...element) element {
	e.children = slices.Concat(e.children, children)
	return e
}

func (e element) withText(text string) element {
	e.text = text
	return e
}

func (e element) write(b *strings.Builder, indent string) {
	b.WriteString(indent + "<" + e.name)
	for pair := range slices.Chunk(e.attributes, 2) {
		b.WriteString(" " + pair[0] + `="`)
		xml.Escape(b, []byte(pair[1]))
		b.WriteString(`"`)
	}
	switch {
	case e.children != nil:
		b.WriteString(">\n")
		for _, c := range e.children {
			c.write(b, indent+"\t")
		}
		b.WriteString(indent + "</" + e.name + ">\n")
	case e.text != "":
		b.WriteString(">")
		xml.Escape(b, []byte(e.text))
		b.WriteString("</" + e.name + ">\n")
	default:
		b.WriteString("/>\n")
	}
}

const accessPoint = "AP1"

// ICD returns the SCL file (Edition 2) that describes the model's IED. address is the IED's IPv4 address, or "".
func ICD(m *model.Model, address string) string {
	var t templates
	server := el("Server").with(el("Authentication"))
	for _, d := range m.IED.Devices {
		server = server.with(t.device(d))
	}
	ied := m.IED
	var b strings.Builder
	b.WriteString(xml.Header)
	el("SCL", "xmlns", "http://www.iec.ch/61850/2003/SCL", "version", "2007", "revision", "B").with(
		el("Header", "id", ied.Name, "toolID", ied.Product, "nameStructure", "IEDName"),
		el("Communication").with(el("SubNetwork", "name", "Station", "type", "8-MMS").with(connection(ied, address))),
		el("IED", "name", ied.Name, "manufacturer", ied.Vendor, "type", ied.Product, "configVersion", ied.Revision,
			"originalSclVersion", "2007", "originalSclRevision", "B",
		).with(services(m), el("AccessPoint", "name", accessPoint).with(server)),
		el("DataTypeTemplates").with(slices.Concat(t.nodes, t.objects, t.structures, t.enums)...),
	).write(&b, "")
	return b.String()
}

func connection(ied model.IED, address string) element {
	p := func(kind, text string) element { return el("P", "type", kind).withText(text) }
	milliseconds := func(name string, n int64) element {
		return el(name, "unit", "s", "multiplier", "m").withText(strconv.FormatInt(n, 10))
	}
	ap := el("ConnectedAP", "iedName", ied.Name, "apName", accessPoint)
	if address != "" {
		ap = ap.with(el("Address").with(
			p("IP", address), p("OSI-TSEL", "0001"), p("OSI-SSEL", "0001"), p("OSI-PSEL", "00000001")))
	}
	for _, d := range ied.Devices {
		for _, g := range d.GOOSE {
			ap = ap.with(el("GSE", "ldInst", d.Inst, "cbName", g.Name).with(
				el("Address").with(
					p("MAC-Address", strings.ReplaceAll(fmt.Sprintf("% X", g.MAC), " ", "-")),
					p("APPID", fmt.Sprintf("%04X", g.APPID)),
					p("VLAN-ID", fmt.Sprintf("%03X", g.VLAN)),
					p("VLAN-PRIORITY", fmt.Sprint(g.Priority)),
				),
				milliseconds("MinTime", g.MinTime.Milliseconds()), milliseconds("MaxTime", g.MaxTime.Milliseconds()),
			))
		}
	}
	return ap
}

// services lists what a client or an engineering tool can use. No tool can change the data sets or the control blocks.
func services(m *model.Model) element {
	s := el("Services", "nameLength", 64)
	for _, name := range []string{
		"DynAssociation", "GetDirectory", "GetDataObjectDefinition", "DataObjectDirectory", "GetDataSetValue",
		"DataSetDirectory", "ReadWrite", "GetCBValues",
	} {
		s = s.with(el(name))
	}
	s = s.with(el("ReportSettings", "cbName", "Fix", "datSet", "Fix", "rptID", "Dyn", "optFields", "Dyn",
		"bufTime", "Dyn", "trgOps", "Dyn", "intgPd", "Dyn", "resvTms", true))
	publishers := 0
	for _, d := range m.IED.Devices {
		publishers += len(d.GOOSE)
	}
	if publishers > 0 {
		s = s.with(el("GOOSE", "max", publishers))
	}
	return s
}

// templates collects the types that the logical nodes use. Equal types share one entry.
type templates struct{ nodes, objects, structures, enums []element }

// define adds a type to the list unless the list has an equal type, and returns the type's id.
func define(list *[]element, idPrefix string, e element) string {
	for _, known := range *list {
		if slices.Equal(known.attributes[2:], e.attributes) && reflect.DeepEqual(known.children, e.children) {
			return known.attributes[1]
		}
	}
	id := fmt.Sprintf("%s_%d", idPrefix, len(*list)+1)
	e.attributes = append([]string{"id", id}, e.attributes...)
	*list = append(*list, e)
	return id
}

func (t *templates) device(d model.Device) element {
	device, nodes := el("LDevice", "inst", d.Inst), map[string]model.Node{}
	for _, n := range d.Nodes {
		nodes[n.Name()] = n
	}
	for i, n := range d.Nodes {
		id, values := t.node(n)
		if i > 0 {
			device.children = append(device.children, el("LN",
				"prefix", n.Prefix, "lnClass", n.Class, "inst", n.Inst, "lnType", id, "desc", n.Description,
			).with(values...))
			continue
		}
		zero := el("LN0", "lnClass", n.Class, "lnType", id, "desc", n.Description)
		zero.attributes = append(zero.attributes, "inst", "")
		for _, s := range d.DataSets {
			zero = zero.with(dataSet(d.Inst, s, nodes))
		}
		for _, r := range d.Reports {
			zero = zero.with(reportControl(r))
		}
		zero = zero.with(values...)
		for _, g := range d.GOOSE {
			zero = zero.with(el("GSEControl",
				"name", g.Name, "datSet", g.DataSet, "confRev", g.ConfRev, "type", "GOOSE", "appID", g.ID))
		}
		device = device.with(zero)
	}
	return device
}

func dataSet(device string, s model.DataSet, nodes map[string]model.Node) element {
	set := el("DataSet", "name", s.Name, "desc", s.Description)
	for _, m := range s.Members {
		n := nodes[m.Node]
		set.children = append(set.children, el("FCDA", "ldInst", device, "prefix", n.Prefix, "lnClass", n.Class,
			"lnInst", strings.TrimPrefix(m.Node, n.Prefix+n.Class),
			"doName", m.Object, "daName", m.Attribute, "fc", m.FC))
	}
	return set
}

func reportControl(r model.ReportControl) element {
	on := func(t model.Trigger) bool { return r.Triggers&t != 0 }
	has := func(o model.Options) bool { return r.Options&o != 0 }
	return el("ReportControl", "name", r.Name, "datSet", r.DataSet, "confRev", r.ConfRev, "buffered", r.Buffered,
		"bufTime", r.BufferTime.Milliseconds(), "intgPd", r.IntegrityPeriod.Milliseconds(), "indexed", true,
	).with(
		el("TrgOps", "dchg", on(model.DataChange), "qchg", on(model.QualityChange), "dupd", on(model.DataUpdate),
			"period", on(model.Integrity), "gi", on(model.Interrogation)),
		el("OptFields", "seqNum", has(model.OptSequenceNumber), "timeStamp", has(model.OptTimestamp),
			"dataSet", has(model.OptDataSet), "reasonCode", has(model.OptReason), "dataRef", has(model.OptDataReference),
			"entryID", has(model.OptEntryID), "configRef", has(model.OptConfRev),
			"bufOvfl", has(model.OptBufferOverflow)),
		el("RptEnabled", "max", r.Instances),
	)
}

// node defines the node's type. It returns the type's id, and the values that do not change while the IED runs.
func (t *templates) node(n model.Node) (id string, values []element) {
	nodeType := el("LNodeType", "lnClass", n.Class)
	for _, o := range n.Objects {
		objectType, instance := el("DOType", "cdc", o.CDC), el("DOI", "name", o.Name, "desc", o.Description)
		for _, a := range o.Attributes {
			objectType = objectType.with(t.attribute(el("DA", "name", a.Name, "fc", a.FC), a))
			if a.FC != model.ST && a.FC != model.MX && a.Type != nil {
				instance = instance.with(el("DAI", "name", a.Name, "valKind", "RO").with(el("Val").withText(literal(a))))
			}
		}
		nodeType.children = append(nodeType.children,
			el("DO", "name", o.Name, "type", define(&t.objects, o.CDC, objectType)))
		if instance.children != nil {
			values = append(values, instance)
		}
	}
	return define(&t.nodes, n.Class, nodeType), values
}

// attribute adds the type and the trigger options of a to its element e.
func (t *templates) attribute(e element, a model.Attribute) element {
	switch {
	case a.Type == nil:
		structure := el("DAType")
		for _, c := range a.Children {
			structure = structure.with(t.attribute(el("BDA", "name", c.Name), c))
		}
		if a.FC == model.CO {
			structure = structure.with(el("ProtNs", "type", "8-MMS").withText("IEC 61850-8-1:2003"))
		}
		e.attributes = append(e.attributes, "bType", "Struct", "type", define(&t.structures, a.Name, structure))
	case a.Type.Enum != "":
		t.enum(a.Type)
		e.attributes = append(e.attributes, "bType", a.Type.BType, "type", a.Type.Enum)
	default:
		e.attributes = append(e.attributes, "bType", a.Type.BType)
	}
	for i, name := range []string{"dchg", "qchg", "dupd"} {
		if a.Trigger&(model.DataChange<<i) != 0 {
			e.attributes = append(e.attributes, name, "true")
		}
	}
	return e
}

func (t *templates) enum(b *model.Basic) {
	if slices.ContainsFunc(t.enums, func(e element) bool { return e.attributes[1] == b.Enum }) {
		return
	}
	e := el("EnumType", "id", b.Enum)
	for _, l := range b.Literals {
		e = e.with(el("EnumVal", "ord", l.Ord).withText(l.Name))
	}
	t.enums = append(t.enums, e)
}

// literal returns the value of a setting or a description as SCL writes it.
func literal(a model.Attribute) string {
	for _, l := range a.Type.Literals {
		if int64(l.Ord) == a.Value.Int {
			return l.Name
		}
	}
	if a.Value.Kind == data.Unsigned {
		return strconv.FormatUint(a.Value.Uint, 10)
	}
	return a.Value.Text
}
