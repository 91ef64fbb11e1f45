package snmp

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/gosnmp/gosnmp"

	"bumpless/appliance/frontend"
)

// oid is an object identifier.
type oid []uint32

// parseOID returns the OID with the dotted form text, which the library has produced from a valid encoding.
func parseOID(text string) (o oid) {
	for part := range strings.SplitSeq(strings.TrimPrefix(text, "."), ".") {
		n, _ := strconv.ParseUint(part, 10, 32) // each part is a number of 32 bits
		o = append(o, uint32(n))
	}
	return o
}

func (o oid) String() string {
	var text []byte
	for _, n := range o {
		text = strconv.AppendUint(append(text, '.'), uint64(n), 10)
	}
	return string(text)
}

func (o oid) child(more ...uint32) oid { return slices.Concat(o, more) }

// nameIndex returns a name as an index: its length, and then its bytes (RFC 2578, 7.7).
func nameIndex(name string) oid {
	name = name[:min(len(name), maxName)]
	index := oid{uint32(len(name))}
	for _, c := range []byte(name) {
		index = append(index, uint32(c))
	}
	return index
}

// syntax is the type of an object.
type syntax struct {
	// name is the type in the MIB. It is empty for an enumeration.
	name, units string
	wire        gosnmp.Asn1BER
	// values lists the values of an enumeration, which are numbered from 1. The first value is "unknown".
	values []string
}

const (
	maxName = 32  // bytes in the name of a host, a guest or a group
	maxText = 255 // bytes in an SnmpAdminString
)

var (
	text    = syntax{name: "SnmpAdminString", wire: gosnmp.OctetString}
	number  = syntax{name: "Unsigned32", wire: gosnmp.Gauge32}
	yesOrNo = enumeration("no", "yes")
)

func gauge(units string) syntax { return syntax{name: "Gauge32", units: units, wire: gosnmp.Gauge32} }

func enumeration(values ...string) syntax {
	return syntax{wire: gosnmp.Integer, values: append([]string{"unknown"}, values...)}
}

// encode returns value in the form that the library expects. An enumeration gives unknown for a value that it does not
// list, and for nil. Other types give nil for nil.
func (s syntax) encode(value any) any {
	if yes, is := value.(bool); is {
		value = map[bool]string{true: "yes", false: "no"}[yes]
	}
	if s.values != nil {
		name, _ := value.(string)
		return 1 + max(0, slices.Index(s.values, name))
	}
	switch v := value.(type) {
	case string:
		if s.wire == gosnmp.OctetString {
			return printable(v)
		}
	case uint64:
		return uint32(v) // a counter wraps
	case float64:
		return uint32(min(max(math.Round(v), 0), math.MaxUint32))
	}
	return value
}

// printable returns at most maxText bytes of valid UTF-8 without control characters.
func printable(s string) string {
	var b strings.Builder
	for _, c := range s {
		if !unicode.IsPrint(c) {
			c = ' '
		}
		if b.Len()+utf8.RuneLen(c) > maxText {
			break
		}
		b.WriteRune(c)
	}
	return b.String()
}

// group is a table, or a set of scalars.
type group struct {
	// name starts the name of each object. oid is the parent of the scalars, or the table.
	name, description string
	oid               oid
	// index is nil for scalars.
	index   []index
	columns []column
	// rows returns the rows. A set of scalars has one row with the index 0.
	rows func(source) []row
}

// source is what the values of objects come from.
type source struct {
	frontend.Snapshot
	*agent
}

// index is an object that identifies the rows of a table.
type index struct{ name, syntax, description string }

type row struct {
	index oid
	data  any
}

// column is an object of a group.
type column struct {
	name        string
	syntax      syntax
	description string
	// value returns a string, a bool, a float64, a uint64 for a counter, or nil if the value is not known.
	value func(data any) any
	// timeless is true if the value claims nothing about the present state, so that an old view may supply it.
	timeless bool
	// number replaces the position in the group, for standard objects.
	number uint32
}

// current returns a column whose value is unknown unless the view is fresh.
func current[Row any](name string, s syntax, description string, value func(Row) any) column {
	return column{name: name, syntax: s, description: description, value: func(data any) any { return value(data.(Row)) }}
}

// timeless returns a column that keeps its value when the view is old.
func timeless[Row any](name string, s syntax, description string, value func(Row) any) column {
	c := current(name, s, description, value)
	c.timeless = true
	return c
}

// oidOf returns the OID of a column. The columns of a table follow its index objects.
func (g *group) oidOf(i int) oid {
	switch {
	case g.columns[i].number != 0:
		return g.oid.child(g.columns[i].number)
	case g.index == nil:
		return g.oid.child(uint32(i + 1))
	}
	return g.oid.child(1, uint32(len(g.index)+i+1))
}

// instance is one column in one row.
type instance struct {
	oid    oid
	column *column
	data   any
	fresh  bool
}

func (g *group) instance(i int, r row, fresh bool) instance {
	return instance{g.oidOf(i).child(r.index...), &g.columns[i], r.data, fresh}
}

// binding returns the instance's name and value, and reports whether the instance has a value now.
func (in instance) binding() (gosnmp.SnmpPDU, bool) {
	var value any
	if in.fresh || in.column.timeless {
		value = in.column.value(in.data)
	}
	value = in.column.syntax.encode(value)
	return gosnmp.SnmpPDU{Name: in.oid.String(), Type: in.column.syntax.wire, Value: value}, value != nil
}

// tree holds the instances for one view, sorted by OID.
type tree []instance

func newTree(s source) (t tree) {
	for _, g := range slices.Concat(standardGroups, groups) {
		if g.index != nil && s.View == nil {
			continue
		}
		for _, r := range g.rows(s) {
			for i := range g.columns {
				t = append(t, g.instance(i, r, s.Fresh))
			}
		}
	}
	slices.SortStableFunc(t, func(a, b instance) int { return slices.Compare(a.oid, b.oid) })
	// A walk would never end if two instances had one OID.
	return slices.CompactFunc(t, func(a, b instance) bool { return slices.Equal(a.oid, b.oid) })
}

func (t tree) search(o oid) (int, bool) {
	return slices.BinarySearchFunc(t, o, func(in instance, o oid) int { return slices.Compare(in.oid, o) })
}

// get returns the value of the named instance, or an exception (RFC 3416, 4.2.1).
func (t tree) get(name string) gosnmp.SnmpPDU {
	o := parseOID(name)
	if i, found := t.search(o); found {
		if b, known := t[i].binding(); known {
			return b
		}
	}
	for _, g := range slices.Concat(standardGroups, groups) {
		for i := range g.columns {
			if object := g.oidOf(i); slices.Equal(object, o[:min(len(o), len(object))]) {
				return gosnmp.SnmpPDU{Name: name, Type: gosnmp.NoSuchInstance}
			}
		}
	}
	return gosnmp.SnmpPDU{Name: name, Type: gosnmp.NoSuchObject}
}

// next returns the first instance after name, or an exception (RFC 3416, 4.2.2).
func (t tree) next(name string) gosnmp.SnmpPDU {
	i, found := t.search(parseOID(name))
	if found {
		i++
	}
	for _, in := range t[i:] {
		if b, known := in.binding(); known {
			return b
		}
	}
	return gosnmp.SnmpPDU{Name: name, Type: gosnmp.EndOfMibView}
}
