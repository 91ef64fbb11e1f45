package data

import (
	"bytes"
	"math"
	"slices"
	"time"
)

// NewBool returns a Boolean.
func NewBool(b bool) Value { return Value{Kind: Boolean, Bool: b} }

// NewInt returns an Integer.
func NewInt(n int64) Value { return Value{Kind: Integer, Int: n} }

// NewUint returns an Unsigned.
func NewUint(n uint64) Value { return Value{Kind: Unsigned, Uint: n} }

// NewText returns a VisibleString.
func NewText(s string) Value { return Value{Kind: VisibleString, Text: s} }

// NewOctets returns an OctetString.
func NewOctets(b []byte) Value { return Value{Kind: OctetString, Bytes: b} }

// NewTime returns a UtcTime.
func NewTime(t Timestamp) Value { return Value{Kind: UtcTime, Time: t} }

// NewEntryTime returns a BinaryTime with its date. A time before 1984 gives the first instant of that year.
func NewEntryTime(t time.Time) Value {
	const dayMs = 24 * 60 * 60 * 1000
	ms := max(0, t.Sub(time.Date(1984, 1, 1, 0, 0, 0, 0, time.UTC)).Milliseconds())
	return Value{Kind: BinaryTime, OfDay: TimeOfDay{Ms: uint32(ms % dayMs), Days: uint16(ms / dayMs), Dated: true}}
}

// NewStructure returns a Structure.
func NewStructure(elements ...Value) Value { return Value{Kind: Structure, Elements: elements} }

// NewBits returns a BitString of the given length, in which the listed bits are set. Bit 0 is sent first.
func NewBits(length int, set ...int) Value {
	v := Value{Kind: BitString, Bytes: make([]byte, (length+7)/8), Padding: byte(-length & 7)}
	for _, i := range set {
		v.Bytes[i/8] |= 0x80 >> (i % 8)
	}
	return v
}

// Bits returns the length of a BitString.
func (v Value) Bits() int { return 8*len(v.Bytes) - int(v.Padding) }

// Bit reports whether v is a BitString in which bit i exists and is set.
func (v Value) Bit(i int) bool {
	return v.Kind == BitString && i >= 0 && i < v.Bits() && v.Bytes[i/8]&(0x80>>(i%8)) != 0
}

// Equal reports whether v and w are the same value. A NaN equals itself.
func (v Value) Equal(w Value) bool {
	return v.Kind == w.Kind && v.Bool == w.Bool && v.Int == w.Int && v.Uint == w.Uint && v.Wide == w.Wide &&
		math.Float64bits(v.Float) == math.Float64bits(w.Float) && v.Tag == w.Tag && v.Padding == w.Padding &&
		v.Text == w.Text && v.Time == w.Time && v.OfDay == w.OfDay && bytes.Equal(v.Bytes, w.Bytes) &&
		slices.EqualFunc(v.Elements, w.Elements, Value.Equal)
}
