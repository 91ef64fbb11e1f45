package data

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"bumpless/iec61850/ber"
)

// Decode decodes one value. It returns an error if any part of the value is invalid.
func Decode(e ber.Element) (Value, error) {
	var deviations ber.Deviations
	r := reader{name: "data", deviations: &deviations}
	v := r.value(e, 0)
	if len(deviations) > 0 {
		return Value{}, deviations[0]
	}
	return v, nil
}

// DecodeAll decodes the values inside e, which has the given name in deviations. It keeps an invalid value as raw bytes
// and records a deviation, because one bad value must not make a stream count as lost. ok is false if e contains a
// malformed element or more than MaxElements elements.
func DecodeAll(e ber.Element, name string, deviations *ber.Deviations) (all []Value, ok bool) {
	r := reader{name: name, deviations: deviations}
	return r.read(e, 0)
}

type reader struct {
	name       string
	deviations *ber.Deviations
	// path holds the index of the current value at each nesting level. It is formatted only for a deviation.
	path [MaxDepth + 1]int
}

func (r *reader) note(offset, depth int, err error) {
	var name strings.Builder
	name.WriteString(r.name)
	for _, i := range r.path[:depth+1] {
		fmt.Fprintf(&name, "[%d]", i)
	}
	r.deviations.Note(&ber.Error{Offset: offset, What: name.String(), Err: err})
}

// read returns the values inside e. ok is false if e contains a malformed element or more than MaxElements elements.
func (r *reader) read(e ber.Element, depth int) (all []Value, ok bool) {
	n := 0
	for in := e.Sub(); in.More(); n++ {
		r.path[depth] = n
		if _, err := in.Next(); err != nil {
			r.note(e.Offset, depth, err)
			return nil, false
		}
		if n == MaxElements {
			r.note(e.Offset, depth, fmt.Errorf("more than %d entries", MaxElements))
			return nil, false
		}
	}
	if n == 0 {
		return nil, true
	}
	all = make([]Value, n)
	for i, in := 0, e.Sub(); i < n; i++ {
		r.path[depth] = i
		value, _ := in.Next() // the first loop has validated the elements
		all[i] = r.value(value, depth)
	}
	return all, true
}

func (r *reader) value(e ber.Element, depth int) Value {
	v, err := r.decode(e, depth)
	if err != nil {
		r.note(e.Offset, depth, err)
	}
	if v.Kind == Undecoded {
		v = Value{Tag: e.Tag, Bytes: append([]byte(nil), e.Value...)}
	}
	return v
}

var (
	errNested    = fmt.Errorf("nested deeper than %d levels", MaxDepth)
	errTag       = errors.New("a value of an unknown tag")
	errBits      = errors.New("a bit string without a valid count of unused bits")
	errUtcTime   = errors.New("a UtcTime of another length than 8 bytes")
	errTimeOfDay = errors.New("a BinaryTime of another length than 4 or 6 bytes")
	errUTF8      = errors.New("an MMSString that is not UTF-8")
)

// decode decodes one value. On an error it returns a best-effort value for a string, and otherwise an Undecoded value.
func (r *reader) decode(e ber.Element, depth int) (v Value, err error) {
	const what = "value"
	v.Kind = Kind(e.Tag)
	switch v.Kind {
	case Array, Structure:
		if depth == MaxDepth {
			return Value{}, errNested
		}
		whole := false
		if v.Elements, whole = r.read(e, depth+1); !whole {
			return Value{}, nil // read has recorded the deviation
		}
		return v, nil
	case VisibleString:
		if v.Text, err = e.Text(what, maxText); err != nil {
			v.Text = e.Printable()
		}
		return v, err
	case MMSString:
		v.Text = string(e.Value)
		if !utf8.ValidString(v.Text) {
			v.Text, err = strings.ToValidUTF8(v.Text, "\ufffd"), errUTF8
		}
		return v, err
	case Boolean:
		v.Bool, err = e.Bool(what)
	case Integer:
		v.Int, err = e.Signed(what)
	case Unsigned:
		v.Uint, err = e.Unsigned(what, 64)
	case Float:
		v.Wide = len(e.Value) == 9
		v.Float, err = e.Float(what)
	case OctetString:
		v.Bytes = append([]byte(nil), e.Value...)
	case BitString:
		err = v.bits(e.Value)
	case BinaryTime:
		err = v.timeOfDay(e.Value)
	case UtcTime:
		if len(e.Value) != 8 {
			return Value{}, errUtcTime
		}
		v.Time = DecodeTimestamp([8]byte(e.Value))
	default:
		return Value{}, errTag
	}
	if err != nil {
		return Value{}, err
	}
	return v, nil
}

func (v *Value) bits(b []byte) error {
	if len(b) == 0 || b[0] > 7 || (len(b) == 1 && b[0] != 0) {
		return errBits
	}
	v.Padding, v.Bytes = b[0], append([]byte(nil), b[1:]...)
	return nil
}

func (v *Value) timeOfDay(b []byte) error {
	switch len(b) {
	case 6:
		v.OfDay.Days, v.OfDay.Dated = binary.BigEndian.Uint16(b[4:]), true
	case 4:
	default:
		return errTimeOfDay
	}
	v.OfDay.Ms = binary.BigEndian.Uint32(b)
	return nil
}
