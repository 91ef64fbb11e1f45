package server

import (
	"slices"
	"strings"

	"bumpless/iec61850/data"
	"bumpless/iec61850/mms"
	"bumpless/iec61850/model"
)

// variable is the type and the present value of a variable, from the model or from a report control block.
type variable struct {
	typ   data.Type
	value data.Value
}

// add appends a component to a structure.
func (v *variable) add(name string, component variable) {
	v.typ.Kind, v.value.Kind = data.Structure, data.Structure
	v.typ.Components = append(v.typ.Components, data.Component{Name: name, Type: component.typ})
	v.value.Elements = append(v.value.Elements, component.value)
}

func (v variable) component(name string) (variable, bool) {
	i := slices.IndexFunc(v.typ.Components, func(c data.Component) bool { return c.Name == name })
	if i < 0 {
		return variable{}, false
	}
	return variable{v.typ.Components[i].Type, v.value.Elements[i]}, true
}

// field returns the value of the component at the path, or the zero Value.
func (v variable) field(path ...string) data.Value {
	for _, name := range path {
		v, _ = v.component(name) // the zero variable has no components
	}
	return v.value
}

// selected returns the part of v that an alternate access selects. Several components form a structure.
func (v variable) selected(selections []mms.Selection) (_ data.Value, ok bool) {
	if len(selections) == 0 {
		return v.value, true
	}
	parts := make([]data.Value, len(selections))
	for i, s := range selections {
		component, ok := v.component(s.Component)
		// A repeated component would let a short request build a huge value.
		if !ok || slices.ContainsFunc(selections[:i], func(o mms.Selection) bool { return o.Component == s.Component }) {
			return data.Value{}, false
		}
		if parts[i], ok = component.selected(s.Inner); !ok {
			return data.Value{}, false
		}
	}
	if len(parts) == 1 {
		return parts[0], true
	}
	return data.NewStructure(parts...), true
}

// lookup returns the variable with the name, at any level of the tree.
func (s *Server) lookup(ref model.Ref) (v variable, ok bool) {
	path := strings.SplitN(ref.Item, "$", 4)
	if found := s.model.Lookup(ref); found != nil {
		v = variable{found.Type(), found.Value()}
		if len(path) == 1 {
			for _, fc := range []string{"RP", "BR"} {
				if group, ok := s.blockGroup(ref.Domain, ref.Item+"$"+fc); ok {
					v.add(fc, group)
				}
			}
		}
		return v, true
	}
	if len(path) < 3 {
		return s.blockGroup(ref.Domain, ref.Item)
	}
	b := s.block(model.Ref{Domain: ref.Domain, Item: strings.Join(path[:3], "$")})
	switch {
	case b == nil:
		return v, false
	case len(path) == 3:
		return b.variable(), true
	}
	return b.variable().component(path[3])
}

func (s *Server) block(ref model.Ref) *block {
	if i := slices.IndexFunc(s.blocks, func(b *block) bool { return b.Ref == ref }); i >= 0 {
		return s.blocks[i]
	}
	return nil
}

// blockGroup returns the structure of all report control blocks below a name such as LLN0$BR.
func (s *Server) blockGroup(domain, item string) (group variable, ok bool) {
	for _, b := range s.blocks {
		if name, below := strings.CutPrefix(b.Ref.Item, item+"$"); below && b.Ref.Domain == domain {
			group.add(name, b.variable())
			ok = true
		}
	}
	return group, ok
}

// variableNames returns the sorted names of the domain's variables, with the report control blocks.
func (s *Server) variableNames(domain string) []string {
	names := s.model.Names(domain)
	for _, b := range s.blocks {
		if b.Ref.Domain != domain {
			continue
		}
		names = append(names, b.Ref.Item[:strings.LastIndexByte(b.Ref.Item, '$')], b.Ref.Item)
		for _, c := range b.variable().typ.Components {
			names = append(names, b.Ref.Item+"$"+c.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
