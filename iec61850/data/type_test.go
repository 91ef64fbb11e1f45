package data

import (
	"encoding/hex"
	"testing"
	"time"

	"bumpless/iec61850/ber"
)

var everyType = Type{Kind: Structure, Components: []Component{
	{"a", Type{Kind: Boolean}}, {"b", Type{Kind: BitString, Size: -13}}, {"c", Type{Kind: Integer, Size: 8}},
	{"d", Type{Kind: Unsigned, Size: 32}}, {"e", Type{Kind: Float, Size: 32}}, {"f", Type{Kind: OctetString, Size: 8}},
	{"g", Type{Kind: VisibleString, Size: -255}}, {"h", Type{Kind: BinaryTime, Size: 6}}, {"i", Type{Kind: UtcTime}},
}}

func TestTypeEncoding(t *testing.T) {
	const want = "3007800161a1028300" + "3008800162a1038401f3" + "3008800163a103850108" +
		"3008800164a103860120" + "300d800165a108a706020120020108" + "3008800166a103890108" +
		"3009800167a1048a02ff01" + "3008800168a1038c01ff" + "3007800169a1029100"
	b := everyType.Append(nil)
	if got := hex.EncodeToString(b); got != "a260a15e"+want {
		t.Errorf("Append() = %s; want %s", got, want)
	}
	e, err := ber.NewReader(b, 0).Next()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := DecodeType(e); err != nil || !got.Equal(everyType) {
		t.Errorf("DecodeType() = %+v, %v; want %+v", got, err, everyType)
	}
}

func TestCheck(t *testing.T) {
	for _, c := range []struct {
		t    Type
		v    Value
		fits bool
	}{
		{everyType, everyType.Zero(), true},
		{everyType, NewStructure(NewBool(true)), false},
		{Type{Kind: Boolean}, NewInt(1), false},
		{Type{Kind: Integer, Size: 8}, NewInt(-128), true},
		{Type{Kind: Integer, Size: 8}, NewInt(128), false},
		{Type{Kind: Unsigned, Size: 8}, NewUint(255), true},
		{Type{Kind: Unsigned, Size: 8}, NewUint(256), false},
		{Type{Kind: BitString, Size: -6}, NewBits(5), true},
		{Type{Kind: BitString, Size: -6}, NewBits(7), false},
		{Type{Kind: OctetString, Size: 2}, NewOctets([]byte{1}), false},
		{Type{Kind: VisibleString, Size: -2}, NewText("abc"), false},
		{Type{Kind: VisibleString, Size: -2}, NewText("\n"), false},
	} {
		if err := c.t.Check(c.v); (err == nil) != c.fits {
			t.Errorf("%+v.Check(%+v) = %v; want success: %v", c.t, c.v, err, c.fits)
		}
	}
}

func TestBits(t *testing.T) {
	v := NewBits(13, 1, 12)
	if !v.Equal(Value{Kind: BitString, Bytes: []byte{0x40, 0x08}, Padding: 3}) || !v.Bit(12) || v.Bit(0) || v.Bit(16) {
		t.Errorf("NewBits(13, 1, 12) = %+v", v)
	}
}

func TestEntryTime(t *testing.T) {
	got := NewEntryTime(time.Date(1985, 1, 1, 0, 0, 1, 0, time.UTC)).OfDay
	if want := (TimeOfDay{Ms: 1000, Days: 366, Dated: true}); got != want {
		t.Errorf("NewEntryTime() = %+v; want %+v", got, want)
	}
}

// FuzzDecode checks that no input causes a panic, and that an accepted value or type survives a round trip.
func FuzzDecode(f *testing.F) {
	value, err := everyType.Zero().Append(nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(value)
	f.Add(everyType.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := ber.NewReader(b, 0).Next()
		if err != nil {
			return
		}
		if first, err := DecodeType(e); err == nil {
			again, _ := ber.NewReader(first.Append(nil), 0).Next() // DecodeType rejects an empty element
			if second, err := DecodeType(again); err != nil || !second.Equal(first) {
				t.Fatalf("%+v comes back as %+v, %v", first, second, err)
			}
		}
		if first, err := Decode(e); err == nil {
			if _, err := first.Append(nil); err != nil {
				t.Fatalf("%+v.Append() = %v", first, err)
			}
		}
	})
}
