package data

import (
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"bumpless/iec61850/ber"
)

// Type is a TypeDescription (ISO 9506-2, 14.2). Arrays are not supported.
type Type struct {
	Kind Kind
	// Size is the number of bits of an Integer, Unsigned, Float or BitString, and the number of bytes or characters of
	// another string. A negative size of a string is an upper bound. A BinaryTime has 4 or 6 bytes.
	Size       int
	Components []Component // of a Structure
}

// Component is a named element of a structure.
type Component struct {
	Name string
	Type Type
}

// Tags in a TypeDescription. All other tags equal the tags of the values.
const (
	tagSequence      = 0x30
	tagInteger       = 0x02
	tagComponents    = 0xa1
	tagComponentName = 0x80
	tagComponentType = 0xa1
	tagFloatType     = 0xa7
)

// Append appends the encoding of t to dst.
func (t Type) Append(dst []byte) []byte {
	tag := byte(t.Kind)
	switch t.Kind {
	case Structure:
		var all []byte
		for _, c := range t.Components {
			name := ber.Append(nil, tagComponentName, []byte(c.Name))
			all = ber.Append(all, tagSequence, ber.Append(name, tagComponentType, c.Type.Append(nil)))
		}
		return ber.Append(dst, tag, ber.Append(nil, tagComponents, all))
	case Boolean, UtcTime:
		return ber.Append(dst, tag, nil)
	case BinaryTime:
		return ber.AppendBool(dst, tag, t.Size == 6)
	case Float:
		exponent := int64(8)
		if t.Size == 64 {
			exponent = 11
		}
		width := ber.AppendSigned(nil, tagInteger, int64(t.Size))
		return ber.Append(dst, tagFloatType, ber.AppendSigned(width, tagInteger, exponent))
	}
	return ber.AppendSigned(dst, tag, int64(t.Size))
}

// DecodeType is the inverse of Type.Append.
func DecodeType(e ber.Element) (Type, error) { return decodeType(e, 0) }

func decodeType(e ber.Element, depth int) (t Type, err error) {
	t.Kind = Kind(e.Tag)
	switch t.Kind {
	case Structure:
		t.Components, err = decodeComponents(e, depth)
	case Boolean, UtcTime:
	case BinaryTime:
		var dated bool
		t.Size = 4
		if dated, err = e.Bool("binary-time"); dated {
			t.Size = 6
		}
	case tagFloatType:
		t.Kind = Float
		if e, err = e.Sub().Expect(tagInteger, "format-width"); err == nil {
			t.Size, err = decodeSize(e)
		}
	case BitString, Integer, Unsigned, OctetString, VisibleString, MMSString:
		t.Size, err = decodeSize(e)
	default:
		err = &ber.Error{Offset: e.Offset, What: "type", Err: errTag}
	}
	return t, err
}

func decodeSize(e ber.Element) (int, error) {
	n, err := e.Signed("size")
	if err == nil && (n < -maxText || n > maxText) {
		return 0, &ber.Error{Offset: e.Offset, What: "size", Err: fmt.Errorf("%d exceeds %d", n, maxText)}
	}
	return int(n), err
}

func decodeComponents(e ber.Element, depth int) (all []Component, err error) {
	if depth == MaxDepth {
		return nil, &ber.Error{Offset: e.Offset, What: "structure", Err: errNested}
	}
	if e, err = e.Sub().Expect(tagComponents, "components"); err != nil {
		return nil, err
	}
	for list := e.Sub(); list.More(); {
		if len(all) == MaxElements {
			return nil, &ber.Error{Offset: e.Offset, What: "components", Err: errors.New("too many")}
		}
		c, err := decodeComponent(list, depth)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

func decodeComponent(list *ber.Reader, depth int) (c Component, err error) {
	e, err := list.Expect(tagSequence, "component")
	if err != nil {
		return c, err
	}
	in := e.Sub()
	if e, err = in.Expect(tagComponentName, "componentName"); err != nil {
		return c, err
	}
	if c.Name, err = e.Text("componentName", maxText); err != nil {
		return c, err
	}
	if e, err = in.Expect(tagComponentType, "componentType"); err != nil {
		return c, err
	}
	if e, err = e.Sub().Next(); err != nil {
		return c, err
	}
	c.Type, err = decodeType(e, depth+1)
	return c, err
}

// Equal reports whether t and u are the same type.
func (t Type) Equal(u Type) bool {
	return t.Kind == u.Kind && t.Size == u.Size && slices.EqualFunc(t.Components, u.Components,
		func(a, b Component) bool { return a.Name == b.Name && a.Type.Equal(b.Type) })
}

// Check returns an error unless v is a value of type t.
func (t Type) Check(v Value) error {
	if v.Kind != t.Kind {
		return fmt.Errorf("a value of kind 0x%02x, want 0x%02x", byte(v.Kind), byte(t.Kind))
	}
	fits := true
	switch t.Kind {
	case Structure:
		if len(v.Elements) != len(t.Components) {
			return fmt.Errorf("a structure of %d elements, want %d", len(v.Elements), len(t.Components))
		}
		for i, c := range t.Components {
			if err := c.Type.Check(v.Elements[i]); err != nil {
				return fmt.Errorf("%s: %w", c.Name, err)
			}
		}
	case Integer:
		rest := v.Int >> max(0, t.Size-1)
		fits = rest == 0 || rest == -1
	case Unsigned:
		fits = v.Uint>>max(0, t.Size) == 0
	case Float:
		fits = v.Wide == (t.Size == 64)
	case BinaryTime:
		fits = v.OfDay.Dated == (t.Size == 6)
	case BitString:
		fits = t.holds(v.Bits())
	case OctetString:
		fits = t.holds(len(v.Bytes))
	case MMSString:
		fits = t.holds(utf8.RuneCountInString(v.Text))
	case VisibleString:
		if err := ber.CheckText(v.Text, maxText); err != nil {
			return err
		}
		fits = t.holds(len(v.Text))
	}
	if !fits {
		return fmt.Errorf("the value does not fit the size %d of its type", t.Size)
	}
	return nil
}

func (t Type) holds(length int) bool { return length == t.Size || length <= -t.Size }

// Zero returns the zero value of t.
func (t Type) Zero() Value {
	v := Value{Kind: t.Kind}
	switch t.Kind {
	case Structure:
		for _, c := range t.Components {
			v.Elements = append(v.Elements, c.Type.Zero())
		}
	case BitString:
		return NewBits(max(t.Size, -t.Size))
	case OctetString:
		v.Bytes = make([]byte, max(0, t.Size))
	case Float:
		v.Wide = t.Size == 64
	case BinaryTime:
		v.OfDay.Dated = t.Size == 6
	}
	return v
}
