package ber

import (
	"bytes"
	"strings"
	"testing"
)

// sequence wraps the fields in a SEQUENCE and parses it. It returns the result and the recorded deviations.
func sequence(t *testing.T, fields ...[]byte) (*Fields, *Deviations) {
	noted := &Deviations{}
	f := element(t, Append(nil, 0x30, bytes.Join(fields, nil))).Fields(noted)
	return &f, noted
}

func (d Deviations) text() string {
	var lines []string
	for _, e := range d {
		lines = append(lines, e.Error())
	}
	return strings.Join(lines, "\n")
}

func TestFieldsAnyOrderAndWidth(t *testing.T) {
	f, noted := sequence(t, []byte{0x83, 1, 0xff}, []byte{0x82, 5, 0, 0, 0, 0x12, 0xc0}, []byte("\x80\x02ab"),
		[]byte{0x84, 2, 1, 2}, []byte{0xab, 0})
	short := f.Uint16(0x82, "n")
	if short == nil || *short != 4800 || f.Unsigned(0x82, "n", 32) != 4800 || f.Text(0x80, "text", 9) != "ab" ||
		!f.Flag(0x83, "flag") || !bytes.Equal(f.Fixed(0x84, "b", 2), []byte{1, 2}) {
		t.Errorf("fields are read as %v, %v, %q, %v",
			short, f.Unsigned(0x82, "n", 32), f.Text(0x80, "text", 9), f.Flag(0x83, "flag"))
	}
	if _, ok := f.Optional(0x8b); ok {
		t.Error("Optional() returns a constructed field for a primitive tag")
	}
	if len(*noted) != 0 {
		t.Errorf("noted %q; want nothing", noted.text())
	}
}

func TestDeviationsAreRecorded(t *testing.T) {
	for _, c := range []struct {
		what   string
		fields []byte
		read   func(*Fields) any
		value  any
		want   string
	}{
		{"an unknown field", []byte{0x9e, 0, 0x82, 1, 7}, func(f *Fields) any { return f.Unsigned(0x82, "n", 8) },
			uint64(7), "a field at offset 4: an unknown field is skipped"},
		{"a field twice", []byte{0x82, 1, 7, 0x82, 1, 8}, func(f *Fields) any { return f.Unsigned(0x82, "n", 8) },
			uint64(7), "a field at offset 7: duplicate field; the first one is used"},
		{"bytes at the end", []byte{0x82, 1, 7, 0x83}, func(f *Fields) any { return f.Unsigned(0x82, "n", 8) },
			uint64(7), "tag and length at offset 5: truncated"},
		{"nothing", nil, func(f *Fields) any { return f.Unsigned(0x82, "n", 8) }, uint64(0), "n at offset 2: missing"},
		{"a number that is too large", []byte{0x82, 2, 1, 0}, func(f *Fields) any { return f.Unsigned(0x82, "n", 8) },
			uint64(0), "n at offset 4: 256 does not fit 8 bits"},
		{"a short number that is too large", []byte{0x82, 3, 1, 0, 0},
			func(f *Fields) any { return f.Uint16(0x82, "n") == nil }, true,
			"n at offset 4: 65536 does not fit 16 bits"},
		{"a wide flag", []byte{0x82, 2, 0, 1}, func(f *Fields) any { return f.Flag(0x82, "x") }, true,
			"x at offset 4: a boolean of 2 bytes, want 1"},
		{"bytes of another size", []byte{0x82, 2, 0, 1}, func(f *Fields) any { return f.Fixed(0x82, "x", 8) == nil },
			true, "x at offset 4: 2 bytes, want 8"},
		{"a C string", []byte("\x82\x03ab\x00"), func(f *Fields) any { return f.Text(0x82, "x", 9) }, "ab",
			"x at offset 4: byte 0x00 at index 2"},
		{"Latin-1", []byte("\x82\x04K\xf6ln"), func(f *Fields) any { return f.Text(0x82, "x", 9) }, `K\xf6ln`,
			"x at offset 4: byte 0xf6 at index 1"},
		{"a long text", []byte("\x82\x04Koln"), func(f *Fields) any { return f.Text(0x82, "x", 3) }, "Koln",
			"x at offset 4: a string of 4 bytes"},
	} {
		f, noted := sequence(t, c.fields)
		if got := c.read(f); got != c.value || !strings.Contains(noted.text(), c.want) || len(*noted) != 1 {
			t.Errorf("%s: %v, noted %q; want %v and %q", c.what, got, noted.text(), c.value, c.want)
		}
	}
}

func TestDeviationsAreBounded(t *testing.T) {
	if _, noted := sequence(t, bytes.Repeat([]byte{0x9e, 0}, 500)); len(*noted) != maxDeviations {
		t.Errorf("%d notes; want %d", len(*noted), maxDeviations)
	}
}
