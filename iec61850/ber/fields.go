package ber

import (
	"errors"
	"fmt"
	"slices"
)

// maxDeviations is the most deviations that are recorded for one frame.
const maxDeviations = 16

// Deviations lists the ways in which a decoded frame violates the standard. Such frames are still accepted, because
// rejecting them would not fix a device that is in service.
type Deviations []*Error

// Note records a deviation. Only the first 16 are kept.
func (d *Deviations) Note(e *Error) {
	if len(*d) < maxDeviations {
		*d = append(*d, e)
	}
}

// CheckLength records a deviation if the header's length field (IEC 61850-8-1, annex C) is shorter than the PDU or
// longer than the frame's payload.
func (d *Deviations) CheckLength(field int, pdu Element, payload int) {
	if end := pdu.Offset + len(pdu.Value); field < end || field > payload {
		d.Note(&Error{
			Offset: 2,
			What:   "length field",
			Err:    fmt.Errorf("%d, the PDU ends at %d of %d bytes", field, end, payload),
		})
	}
}

// noteError records err as a deviation if it is an *Error.
func (d *Deviations) noteError(err error) {
	if e, ok := errors.AsType[*Error](err); ok {
		d.Note(e)
	}
}

// numFieldTags is the number of context-specific tags, starting at 0, that a SEQUENCE may use.
const numFieldTags = 16

var (
	errTwice   = errors.New("duplicate field; the first one is used")
	errUnknown = errors.New("an unknown field is skipped")
	errMissing = errors.New("missing")
)

// Fields holds the elements of a SEQUENCE, indexed by their context-specific tags (X.690, 8.14). The elements may
// appear in any sequence.
type Fields struct {
	at         [numFieldTags]Element
	offset     int // of the SEQUENCE's value
	deviations *Deviations
}

// Fields splits the SEQUENCE e into its fields. It skips unknown fields, duplicate fields and trailing garbage, and
// records them in deviations.
func (e Element) Fields(deviations *Deviations) Fields {
	f := Fields{offset: e.Offset, deviations: deviations}
	for r := e.Sub(); r.More(); {
		field, err := r.Next()
		if err != nil {
			deviations.noteError(err)
			return f
		}
		number := field.Tag & 0x1f
		switch {
		case field.Tag&0xc0 != 0x80 || number >= numFieldTags:
			deviations.Note(&Error{Offset: field.Offset, What: "a field", Err: errUnknown})
		case f.at[number].Tag != 0:
			deviations.Note(&Error{Offset: field.Offset, What: "a field", Err: errTwice})
		default:
			f.at[number] = field
		}
	}
	return f
}

// Optional returns the field with the tag, and whether it is present.
func (f *Fields) Optional(tag byte) (Element, bool) {
	e := f.at[tag&0x1f%numFieldTags]
	return e, e.Tag == tag
}

// Want is like Optional, but for a mandatory field. It records a missing field as a deviation.
func (f *Fields) Want(tag byte, what string) (Element, bool) {
	e, ok := f.Optional(tag)
	if !ok {
		f.deviations.Note(&Error{Offset: f.offset, What: what, Err: errMissing})
	}
	return e, ok
}

// Text returns a mandatory string field. If it is not a VisibleString of at most limit bytes, Text records a deviation
// and returns a printable form.
func (f *Fields) Text(tag byte, what string, limit int) string {
	e, ok := f.Want(tag, what)
	if !ok {
		return ""
	}
	s, err := e.Text(what, limit)
	if err != nil {
		f.deviations.noteError(err)
		return e.Printable()
	}
	return s
}

// Unsigned returns a mandatory integer field whose value fits into the given number of bits. If the field is missing or
// invalid, Unsigned records a deviation and returns 0.
func (f *Fields) Unsigned(tag byte, what string, bits int) uint64 {
	e, ok := f.Want(tag, what)
	if !ok {
		return 0
	}
	n, err := e.Unsigned(what, bits)
	f.deviations.noteError(err)
	return n
}

// Number is like Unsigned, but returns an error instead. It is for fields without which the frame is useless.
func (f *Fields) Number(tag byte, what string, bits int) (uint64, error) {
	e, ok := f.Optional(tag)
	if !ok {
		return 0, &Error{Offset: f.offset, What: what, Err: errMissing}
	}
	return e.Unsigned(what, bits)
}

// Uint16 returns an optional 16-bit field, or nil if it is absent. An invalid field also yields nil, and is recorded as
// a deviation.
func (f *Fields) Uint16(tag byte, what string) *uint16 {
	if _, ok := f.Optional(tag); !ok {
		return nil
	}
	n, err := f.Number(tag, what, 16)
	if err != nil {
		f.deviations.noteError(err)
		return nil
	}
	short := uint16(n)
	return &short
}

// Fixed returns an optional field of exactly size bytes, or nil if it is absent. A field of another size also yields
// nil, and is recorded as a deviation. The result points into the frame.
func (f *Fields) Fixed(tag byte, what string, size int) []byte {
	e, ok := f.Optional(tag)
	if !ok {
		return nil
	}
	if len(e.Value) != size {
		f.deviations.noteError(e.fail(what, "%d bytes, want %d", len(e.Value), size))
		return nil
	}
	return e.Value
}

// Flag returns an optional BOOLEAN field, which defaults to false. A field that is not one byte long is recorded as a
// deviation, and is true if any bit is set.
func (f *Fields) Flag(tag byte, what string) bool {
	e, ok := f.Optional(tag)
	if !ok {
		return false
	}
	_, err := e.Bool(what)
	f.deviations.noteError(err)
	return slices.ContainsFunc(e.Value, func(b byte) bool { return b != 0 })
}
