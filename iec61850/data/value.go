// Package data implements the values and the type descriptions of MMS (ISO 9506-2), which GOOSE frames, reads and
// reports share (IEC 61850-8-1, 8.1).
package data

import (
	"encoding/binary"
	"fmt"
	"unicode/utf8"

	"bumpless/iec61850/ber"
)

// Limits of a value.
const (
	MaxDepth    = 8    // of nested structures and arrays
	MaxElements = 512  // in one structure, array or data set
	maxText     = 1500 // bytes of a string
)

// Kind is the type of a Value. Its number is the tag of MMS Data (ISO 9506-2).
type Kind byte

// Kinds of Value.
const (
	// Undecoded is a value with an unknown tag or an invalid encoding. Tag and Bytes hold it as it was received.
	Undecoded     Kind = 0
	Array         Kind = 0xa1
	Structure     Kind = 0xa2
	Boolean       Kind = 0x83
	BitString     Kind = 0x84
	Integer       Kind = 0x85
	Unsigned      Kind = 0x86
	Float         Kind = 0x87
	OctetString   Kind = 0x89
	VisibleString Kind = 0x8a
	BinaryTime    Kind = 0x8c
	MMSString     Kind = 0x90 // UTF-8; Unicode255 of IEC 61850
	UtcTime       Kind = 0x91
)

// Value is an MMS Data value. Kind determines which of the other fields is used.
type Value struct {
	Kind     Kind
	Bool     bool
	Int      int64
	Uint     uint64
	Float    float64
	Wide     bool   // a Float of double precision
	Bytes    []byte // OctetString, BitString, Undecoded
	Tag      byte   // of an Undecoded value
	Padding  byte   // unused bits at the end of a BitString, 0 to 7
	Text     string
	Time     Timestamp
	OfDay    TimeOfDay // BinaryTime
	Elements []Value   // of an Array or a Structure
}

// TimeOfDay is BinaryTime (ISO 9506-2, TimeOfDay).
type TimeOfDay struct {
	Ms    uint32 // since midnight
	Days  uint16 // since 1984-01-01; valid only if Dated is true
	Dated bool   // sent with 6 bytes, not 4
}

// Append appends the encoding of v to dst.
func (v Value) Append(dst []byte) ([]byte, error) { return v.append(dst, 0) }

// AppendAll appends the encodings of the values to dst. An error starts with the index of the invalid value.
func AppendAll(dst []byte, values []Value) ([]byte, error) { return appendAll(dst, values, 0) }

func appendAll(dst []byte, values []Value, depth int) (_ []byte, err error) {
	for i, v := range values {
		if dst, err = v.append(dst, depth); err != nil {
			return nil, fmt.Errorf("[%d]: %w", i, err)
		}
	}
	return dst, nil
}

func (v Value) append(dst []byte, depth int) ([]byte, error) {
	tag := byte(v.Kind)
	switch v.Kind {
	case Array, Structure:
		if depth == MaxDepth {
			return nil, fmt.Errorf("nested deeper than %d", MaxDepth)
		}
		if len(v.Elements) > MaxElements {
			return nil, fmt.Errorf("%d elements, at most %d are allowed", len(v.Elements), MaxElements)
		}
		inner, err := appendAll(nil, v.Elements, depth+1)
		if err != nil {
			return nil, err
		}
		return ber.Append(dst, tag, inner), nil
	case Boolean:
		return ber.AppendBool(dst, tag, v.Bool), nil
	case BitString:
		if v.Padding > 7 || (len(v.Bytes) == 0 && v.Padding != 0) {
			return nil, fmt.Errorf("a bit string of %d bytes cannot have %d unused bits", len(v.Bytes), v.Padding)
		}
		return ber.Append(dst, tag, append([]byte{v.Padding}, v.Bytes...)), nil
	case Integer:
		return ber.AppendSigned(dst, tag, v.Int), nil
	case Unsigned:
		return ber.AppendUnsigned(dst, tag, v.Uint), nil
	case Float:
		if v.Wide {
			return ber.AppendFloat64(dst, tag, v.Float), nil
		}
		return ber.AppendFloat32(dst, tag, float32(v.Float)), nil
	case OctetString:
		return ber.Append(dst, tag, v.Bytes), nil
	case VisibleString:
		if err := ber.CheckText(v.Text, maxText); err != nil {
			return nil, err
		}
		return ber.Append(dst, tag, []byte(v.Text)), nil
	case BinaryTime:
		t := binary.BigEndian.AppendUint32(nil, v.OfDay.Ms)
		if v.OfDay.Dated {
			t = binary.BigEndian.AppendUint16(t, v.OfDay.Days)
		}
		return ber.Append(dst, tag, t), nil
	case MMSString:
		if !utf8.ValidString(v.Text) {
			return nil, fmt.Errorf("%q is not UTF-8", v.Text)
		}
		return ber.Append(dst, tag, []byte(v.Text)), nil
	case UtcTime:
		t := v.Time.Bytes()
		return ber.Append(dst, tag, t[:]), nil
	case Undecoded:
		if v.Tag != 0 {
			return ber.Append(dst, v.Tag, v.Bytes), nil
		}
	}
	return nil, fmt.Errorf("kind 0x%02x is not known", tag)
}
