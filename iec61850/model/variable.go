package model

import (
	"slices"

	"bumpless/iec61850/data"
)

// Variable is an MMS variable or one of its components. It must not be modified.
type Variable struct {
	Name     string
	Children []*Variable // of a structure

	leaf    *Attribute // nil for a structure
	trigger Trigger
}

// Child returns the component with the name, or nil. v may be nil.
func (v *Variable) Child(name string) *Variable {
	if v == nil {
		return nil
	}
	for _, c := range v.Children {
		if c.Name == name {
			return c
		}
	}
	return nil
}

// Type returns the variable's type.
func (v *Variable) Type() data.Type {
	if v.leaf != nil {
		return v.leaf.Type.MMS
	}
	t := data.Type{Kind: data.Structure, Components: make([]data.Component, len(v.Children))}
	for i, c := range v.Children {
		t.Components[i] = data.Component{Name: c.Name, Type: c.Type()}
	}
	return t
}

// Value returns the variable's value.
func (v *Variable) Value() data.Value {
	if v.leaf != nil {
		return v.leaf.Value
	}
	elements := make([]data.Value, len(v.Children))
	for i, c := range v.Children {
		elements[i] = c.Value()
	}
	return data.NewStructure(elements...)
}

// changes returns the triggers of the attributes that have another value in old.
func (v *Variable) changes(old *Variable) (t Trigger) {
	if v.leaf != nil && (old == nil || old.leaf == nil || !v.leaf.Value.Equal(old.leaf.Value)) {
		return v.trigger
	}
	for _, c := range v.Children {
		t |= c.changes(old.Child(c.Name))
	}
	return t
}

func (v *Variable) sameStructure(w *Variable) bool {
	if v.leaf != nil && w.leaf != nil {
		return v.Name == w.Name && v.Type().Equal(w.Type())
	}
	return v.Name == w.Name && v.leaf == w.leaf && slices.EqualFunc(v.Children, w.Children, (*Variable).sameStructure)
}

func (v *Variable) appendNames(names []string, prefix string) []string {
	for _, c := range v.Children {
		name := prefix + c.Name
		names = append(names, name)
		if c.leaf == nil {
			names = c.appendNames(names, name+"$")
		}
	}
	return names
}

func attributeVariable(a *Attribute, trigger Trigger) *Variable {
	v := &Variable{Name: a.Name, trigger: trigger}
	if a.Type != nil {
		v.leaf = a
	}
	for i := range a.Children {
		v.Children = append(v.Children, attributeVariable(&a.Children[i], trigger))
	}
	return v
}

// nodeVariable groups the node's attributes by functional constraint.
func nodeVariable(n Node) *Variable {
	node := &Variable{Name: n.Name()}
	for _, fc := range constraints {
		var objects []*Variable
		for _, o := range n.Objects {
			var attributes []*Variable
			for i := range o.Attributes {
				if a := &o.Attributes[i]; a.FC == fc {
					attributes = append(attributes, attributeVariable(a, a.Trigger))
				}
			}
			if attributes != nil {
				objects = append(objects, &Variable{Name: o.Name, Children: attributes})
			}
		}
		if objects != nil {
			node.Children = append(node.Children, &Variable{Name: string(fc), Children: objects})
		}
	}
	return node
}

// gooseVariable maps a GOOSE control block (IEC 61850-8-1, 18.1.1).
func gooseVariable(domain string, g GOOSEControl) *Variable {
	return attributeVariable(&Attribute{Name: g.Name, Children: []Attribute{
		{Name: "GoEna", Type: boolean, Value: data.NewBool(g.Enabled)},
		{Name: "GoID", Type: text129, Value: data.NewText(g.ID)},
		{Name: "DatSet", Type: objectRef, Value: data.NewText(dataSetRef(domain, g.DataSet).String())},
		{Name: "ConfRev", Type: int32u, Value: data.NewUint(uint64(g.ConfRev))},
		{Name: "NdsCom", Type: boolean, Value: data.NewBool(false)},
		{Name: "DstAddress", Children: []Attribute{
			{Name: "Addr", Type: octet6, Value: data.NewOctets(g.MAC[:])},
			{Name: "PRIORITY", Type: int8u, Value: data.NewUint(uint64(g.Priority))},
			{Name: "VID", Type: int16u, Value: data.NewUint(uint64(g.VLAN))},
			{Name: "APPID", Type: int16u, Value: data.NewUint(uint64(g.APPID))},
		}},
		{Name: "MinTime", Type: int32u, Value: milliseconds(g.MinTime)},
		{Name: "MaxTime", Type: int32u, Value: milliseconds(g.MaxTime)},
		{Name: "FixedOffs", Type: boolean, Value: data.NewBool(false)},
	}}, 0)
}
