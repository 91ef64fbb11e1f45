package goose

import (
	"encoding/binary"
	"fmt"
	"unicode/utf8"

	"bumpless/iec61850/ber"
)

// Kind is the type of a Data value. Its number is the tag of MMS Data (ISO 9506-2).
type Kind byte

// Kinds of Data.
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

// Data is one value of a data set. Kind determines which of the other fields is used.
type Data struct {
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
	Elements []Data    // of an Array or a Structure
}

// TimeOfDay is BinaryTime (ISO 9506-2, TimeOfDay).
type TimeOfDay struct {
	Ms    uint32 // since midnight
	Days  uint16 // since 1984-01-01; valid only if Dated is true
	Dated bool   // sent with 6 bytes, not 4
}

func (d Data) append(dst []byte, depth int) ([]byte, error) {
	tag := byte(d.Kind)
	switch d.Kind {
	case Array, Structure:
		if depth == maxDepth {
			return nil, fmt.Errorf("nested deeper than %d", maxDepth)
		}
		if len(d.Elements) > maxEntries {
			return nil, fmt.Errorf("%d elements, at most %d are allowed", len(d.Elements), maxEntries)
		}
		var inner []byte
		for i, e := range d.Elements {
			var err error
			if inner, err = e.append(inner, depth+1); err != nil {
				return nil, fmt.Errorf("[%d]: %w", i, err)
			}
		}
		return ber.Append(dst, tag, inner), nil
	case Boolean:
		return ber.AppendBool(dst, tag, d.Bool), nil
	case BitString:
		if d.Padding > 7 || (len(d.Bytes) == 0 && d.Padding != 0) {
			return nil, fmt.Errorf("a bit string of %d bytes cannot have %d unused bits", len(d.Bytes), d.Padding)
		}
		return ber.Append(dst, tag, append([]byte{d.Padding}, d.Bytes...)), nil
	case Integer:
		return ber.AppendSigned(dst, tag, d.Int), nil
	case Unsigned:
		return ber.AppendUnsigned(dst, tag, d.Uint), nil
	case Float:
		if d.Wide {
			return ber.AppendFloat64(dst, tag, d.Float), nil
		}
		return ber.AppendFloat32(dst, tag, float32(d.Float)), nil
	case OctetString:
		return ber.Append(dst, tag, d.Bytes), nil
	case VisibleString:
		if err := ber.CheckText(d.Text, maxPDU); err != nil {
			return nil, err
		}
		return ber.Append(dst, tag, []byte(d.Text)), nil
	case BinaryTime:
		t := binary.BigEndian.AppendUint32(nil, d.OfDay.Ms)
		if d.OfDay.Dated {
			t = binary.BigEndian.AppendUint16(t, d.OfDay.Days)
		}
		return ber.Append(dst, tag, t), nil
	case MMSString:
		if !utf8.ValidString(d.Text) {
			return nil, fmt.Errorf("%q is not UTF-8", d.Text)
		}
		return ber.Append(dst, tag, []byte(d.Text)), nil
	case UtcTime:
		t := d.Time.encode()
		return ber.Append(dst, tag, t[:]), nil
	case Undecoded:
		if d.Tag != 0 {
			return ber.Append(dst, d.Tag, d.Bytes), nil
		}
	}
	return nil, fmt.Errorf("kind 0x%02x is not known", tag)
}
