package goose

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"bumpless/iec61850/ber"
)

// dataReader decodes allData. It keeps an invalid value as raw bytes and records a deviation, because one bad value
// must not make the stream count as lost.
type dataReader struct {
	deviations *ber.Deviations
	// path holds the index of the current value at each nesting level. It is formatted only for a deviation.
	path [maxDepth + 1]int
}

func (r *dataReader) note(offset, depth int, err error) {
	var name strings.Builder
	name.WriteString("allData")
	for _, i := range r.path[:depth+1] {
		fmt.Fprintf(&name, "[%d]", i)
	}
	r.deviations.Note(&ber.Error{Offset: offset, What: name.String(), Err: err})
}

// read returns the values inside e. ok is false if e contains a malformed element or more than maxEntries elements.
func (r *dataReader) read(e ber.Element, depth int) (all []Data, ok bool) {
	n := 0
	for in := e.Sub(); in.More(); n++ {
		r.path[depth] = n
		if _, err := in.Next(); err != nil {
			r.note(e.Offset, depth, err)
			return nil, false
		}
		if n == maxEntries {
			r.note(e.Offset, depth, fmt.Errorf("more than %d entries", maxEntries))
			return nil, false
		}
	}
	if n == 0 {
		return nil, true
	}
	all = make([]Data, n)
	for i, in := 0, e.Sub(); i < n; i++ {
		r.path[depth] = i
		value, _ := in.Next() // the first loop has validated the elements
		all[i] = r.value(value, depth)
	}
	return all, true
}

func (r *dataReader) value(e ber.Element, depth int) Data {
	d, err := r.decode(e, depth)
	if err != nil {
		r.note(e.Offset, depth, err)
	}
	if d.Kind == Undecoded {
		d = Data{Tag: e.Tag, Bytes: append([]byte(nil), e.Value...)}
	}
	return d
}

var (
	errNested    = fmt.Errorf("nested deeper than %d levels", maxDepth)
	errTag       = errors.New("a value of an unknown tag")
	errBits      = errors.New("a bit string without a valid count of unused bits")
	errUtcTime   = errors.New("a UtcTime of another length than 8 bytes")
	errTimeOfDay = errors.New("a BinaryTime of another length than 4 or 6 bytes")
	errUTF8      = errors.New("an MMSString that is not UTF-8")
)

// decode decodes one value. On an error it returns a best-effort value for a string, and otherwise an Undecoded value.
func (r *dataReader) decode(e ber.Element, depth int) (d Data, err error) {
	const what = "value"
	d.Kind = Kind(e.Tag)
	switch d.Kind {
	case Array, Structure:
		if depth == maxDepth {
			return Data{}, errNested
		}
		whole := false
		if d.Elements, whole = r.read(e, depth+1); !whole {
			return Data{}, nil // read has recorded the deviation
		}
		return d, nil
	case VisibleString:
		if d.Text, err = e.Text(what, maxPDU); err != nil {
			d.Text = e.Printable()
		}
		return d, err
	case MMSString:
		d.Text = string(e.Value)
		if !utf8.ValidString(d.Text) {
			d.Text, err = strings.ToValidUTF8(d.Text, "\ufffd"), errUTF8
		}
		return d, err
	case Boolean:
		d.Bool, err = e.Bool(what)
	case Integer:
		d.Int, err = e.Signed(what)
	case Unsigned:
		d.Uint, err = e.Unsigned(what, 64)
	case Float:
		d.Wide = len(e.Value) == 9
		d.Float, err = e.Float(what)
	case OctetString:
		d.Bytes = append([]byte(nil), e.Value...)
	case BitString:
		err = d.bits(e.Value)
	case BinaryTime:
		err = d.timeOfDay(e.Value)
	case UtcTime:
		if len(e.Value) != 8 {
			return Data{}, errUtcTime
		}
		d.Time = decodeTimestamp([8]byte(e.Value))
	default:
		return Data{}, errTag
	}
	if err != nil {
		return Data{}, err
	}
	return d, nil
}

func (d *Data) bits(v []byte) error {
	if len(v) == 0 || v[0] > 7 || (len(v) == 1 && v[0] != 0) {
		return errBits
	}
	d.Padding, d.Bytes = v[0], append([]byte(nil), v[1:]...)
	return nil
}

func (d *Data) timeOfDay(v []byte) error {
	switch len(v) {
	case 6:
		d.OfDay.Days, d.OfDay.Dated = binary.BigEndian.Uint16(v[4:]), true
	case 4:
	default:
		return errTimeOfDay
	}
	d.OfDay.Ms = binary.BigEndian.Uint32(v)
	return nil
}
