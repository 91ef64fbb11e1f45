package ied

import (
	"encoding/xml"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/iec61850/data"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/scl"
)

// node is any XML element.
type node struct {
	XMLName    xml.Name
	Attributes []xml.Attr `xml:",any,attr"`
	Children   []node     `xml:",any"`
	Text       string     `xml:",chardata"`
}

func (n node) get(name string) string {
	for _, a := range n.Attributes {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}

// all returns the descendants that have one of the names.
func (n node) all(names ...string) (found []node) {
	for _, c := range n.Children {
		if slices.Contains(names, c.XMLName.Local) {
			found = append(found, c)
		}
		found = append(found, c.all(names...)...)
	}
	return found
}

// mmsTypes is table 14 of IEC 61850-8-1.
var mmsTypes = map[string]data.Type{
	"BOOLEAN": {Kind: data.Boolean}, "INT32": {Kind: data.Integer, Size: 32}, "Enum": {Kind: data.Integer, Size: 8},
	"INT8U": {Kind: data.Unsigned, Size: 8}, "INT32U": {Kind: data.Unsigned, Size: 32},
	"VisString255": {Kind: data.VisibleString, Size: -255}, "ObjRef": {Kind: data.VisibleString, Size: -129},
	"Octet64": {Kind: data.OctetString, Size: -64}, "Quality": {Kind: data.BitString, Size: -13},
	"Check": {Kind: data.BitString, Size: -2}, "Timestamp": {Kind: data.UtcTime},
}

// templates holds the types of an SCL file by their ids.
type templates map[string]node

func (t templates) attribute(a node) data.Component {
	c := data.Component{Name: a.get("name"), Type: mmsTypes[a.get("bType")]}
	if a.get("bType") == "Struct" {
		c.Type.Kind = data.Structure
		for _, member := range t[a.get("type")].all("BDA") {
			c.Type.Components = append(c.Type.Components, t.attribute(member))
		}
	}
	return c
}

// constraints returns the type of each variable LN$FC, as a client derives it from the file.
func (t templates) constraints(ln node) map[string]data.Type {
	all := map[string]data.Type{}
	for _, object := range t[ln.get("lnType")].all("DO") {
		byFC := map[string][]data.Component{}
		for _, a := range t[object.get("type")].all("DA") {
			byFC[a.get("fc")] = append(byFC[a.get("fc")], t.attribute(a))
		}
		for fc, attributes := range byFC {
			name := nodeName(ln, "inst") + "$" + fc
			all[name] = data.Type{Kind: data.Structure, Components: append(all[name].Components, data.Component{
				Name: object.get("name"), Type: data.Type{Kind: data.Structure, Components: attributes},
			})}
		}
	}
	return all
}

func nodeName(n node, inst string) string { return n.get("prefix") + n.get("lnClass") + n.get(inst) }

func TestTheICDAgreesWithTheServer(t *testing.T) {
	var file node
	must(t, xml.Unmarshal([]byte(scl.ICD(build(t, sampleView(), nil), "10.4.0.1")), &file))
	types := templates{}
	for _, n := range file.all("LNodeType", "DOType", "DAType", "EnumType") {
		if _, twice := types[n.get("id")]; twice {
			t.Errorf("the type %s is defined twice", n.get("id"))
		}
		types[n.get("id")] = n
	}
	c := start(t, Settings{Device: sampleDevice()}).dial()
	if got, err := c.Domains(); err != nil ||
		got[0] != file.all("IED")[0].get("name")+file.all("LDevice")[0].get("inst") {
		t.Fatalf("Domains() = %v, %v", got, err)
	}
	read := func(item string) data.Value {
		t.Helper()
		v, err := c.Read(domain + "/" + item)
		must(t, err)
		return v
	}

	described := map[string]bool{}
	for _, ln := range file.all("LN0", "LN") {
		for name, want := range types.constraints(ln) {
			got, err := c.Type(domain + "/" + name)
			if described[name] = true; err != nil || !got.Equal(want) || want.Check(read(name)) != nil {
				t.Errorf("%s has the type %+v, %v; the file has %+v", name, got, err, want)
			}
		}
		objects := types[ln.get("lnType")].all("DO")
		for _, o := range ln.all("DOI") {
			object := objects[slices.IndexFunc(objects, func(n node) bool { return n.get("name") == o.get("name") })]
			attributes := types[object.get("type")].all("DA")
			for _, value := range o.all("DAI") {
				a := attributes[slices.IndexFunc(attributes, func(n node) bool {
					return n.get("name") == value.get("name")
				})]
				item := strings.Join([]string{nodeName(ln, "inst"), a.get("fc"), o.get("name"), a.get("name")}, "$")
				v := read(item)
				got := map[data.Kind]string{data.VisibleString: v.Text, data.Unsigned: fmt.Sprint(v.Uint)}[v.Kind]
				for _, l := range types[a.get("type")].all("EnumVal") {
					if l.get("ord") == fmt.Sprint(v.Int) {
						got = l.Text
					}
				}
				if want := value.all("Val")[0].Text; got != want {
					t.Errorf("%s = %q; the file has %q", item, got, want)
				}
			}
		}
	}
	for _, r := range file.all("ReportControl") {
		for i := 1; fmt.Sprint(i-1) != r.all("RptEnabled")[0].get("max"); i++ {
			block := fmt.Sprintf("LLN0$%s$%s%02d", map[string]string{"true": "BR", "false": "RP"}[r.get("buffered")],
				r.get("name"), i)
			described[block] = true
			if fmt.Sprint(read(block+"$ConfRev").Uint) != r.get("confRev") ||
				read(block+"$DatSet").Text != domain+"/LLN0$"+r.get("datSet") {
				t.Errorf("%s differs from the file", block)
			}
		}
	}
	described["LLN0$GO$"+file.all("GSEControl")[0].get("name")] = true

	browsed := map[string]bool{}
	names, err := c.Variables(domain)
	must(t, err)
	for _, name := range names {
		parts := strings.Split(name, "$")
		if len(parts) > 1 && (len(parts) == 3) == slices.Contains([]string{"BR", "RP", "GO"}, parts[1]) &&
			len(parts) < 4 {
			browsed[name] = true
		}
	}
	if !maps.Equal(browsed, described) {
		t.Errorf("the server has %v; the file has %v", browsed, described)
	}

	sets, err := c.DataSets(domain)
	if must(t, err); len(sets) != len(file.all("DataSet")) {
		t.Errorf("the server has the data sets %v; the file has %d", sets, len(file.all("DataSet")))
	}
	for _, set := range file.all("DataSet") {
		var want []string
		for _, m := range set.all("FCDA") {
			item := strings.Join([]string{nodeName(m, "lnInst"), m.get("fc"), m.get("doName"), m.get("daName")}, "$")
			want = append(want, domain+"/"+strings.TrimSuffix(item, "$"))
		}
		if got, err := c.Members(domain + "/LLN0$" + set.get("name")); err != nil || !slices.Equal(got, want) {
			t.Errorf("data set %s = %v, %v; the file has %v", set.get("name"), got, err, want)
		}
	}
}

func TestOurReaderFindsTheStreamInTheICD(t *testing.T) {
	m := build(t, sampleView(), nil)
	streams, err := scl.Published(strings.NewReader(scl.ICD(m, "")), "BUMPLESS1")
	if err != nil || len(streams) != 1 || streams[0].Address == nil {
		t.Fatalf("Published() = %+v, %v", streams, err)
	}
	got := streams[0]
	address := scl.Address{
		MAC: sampleDevice().GOOSE.MAC, APPID: 0x3f01, VLAN: ether.VLAN{Present: true, Priority: 4, ID: 1006},
	}
	if got.Ref != domain+"/LLN0$GO$gcbInterlock" || got.DatSet != domain+"/LLN0$Interlock" || *got.Address != address ||
		got.ConfRev != m.IED.Devices[0].GOOSE[0].ConfRev || got.MaxTime != time.Second {
		t.Errorf("Published() = %+v at %+v", got, *got.Address)
	}
}
