package sv

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"bumpless/iec61850/ber"
)

func asdu(smpCnt uint16) ASDU {
	return ASDU{
		SvID:     "MU01",
		SmpCnt:   smpCnt,
		ConfRev:  1,
		SmpSynch: 2,
		SeqData:  EncodePhsMeas([Channels]Measurement{{Value: -1000, Quality: 0x800}, {Value: int32(smpCnt)}}),
	}
}

func full() ASDU {
	rate, mode := uint16(80), uint16(1)
	a := asdu(3999)
	a.DatSet, a.RefrTm, a.SmpRate, a.SmpMod, a.GmIdentity =
		"MU01/LLN0$PhsMeas1", []byte{1, 2, 3, 4, 5, 6, 7, 8}, &rate, &mode, []byte{8, 7, 6, 5, 4, 3, 2, 1}
	return a
}

func marshal(t *testing.T, f Frame) []byte {
	t.Helper()
	b, err := Marshal(f)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestFrameRoundTrip(t *testing.T) {
	eight := Frame{APPID: 0x4000}
	for i := range 8 {
		eight.ASDUs = append(eight.ASDUs, asdu(uint16(i)))
	}
	for what, f := range map[string]Frame{
		"one ASDU": {APPID: 0x4000, ASDUs: []ASDU{asdu(0)}}, "eight": eight,
		"every optional field, simulated": {APPID: 0x7fff, Simulated: true, ASDUs: []ASDU{full()}},
		"no data":                         {ASDUs: []ASDU{{SvID: "x"}}},
		"64 ASDUs":                        {ASDUs: slices.Repeat([]ASDU{{}}, maxASDUs)},
	} {
		if got, err := Unmarshal(marshal(t, f)); err != nil || !reflect.DeepEqual(got, f) {
			t.Errorf("%s: Unmarshal(Marshal()) = %+v, %v; want %+v", what, got, err, f)
		}
	}
}

func TestFrameEncoding(t *testing.T) {
	want := []byte{0x40, 0, 0, 45, 0, 0, 0, 0, 0x60, 35, 0x80, 1, 1, 0xa2, 30, 0x30, 28, 0x80, 1, 'M', 0x82, 2, 0x0f,
		0x9f,
		0x83, 4, 0, 0, 0, 1, 0x85, 1, 2, 0x86, 2, 0, 80, 0x87, 2, 0xab, 0xcd, 0x88, 2, 0, 1}
	rate, mode := uint16(80), uint16(1)
	f := Frame{
		APPID: 0x4000,
		ASDUs: []ASDU{{
			SvID:     "M",
			SmpCnt:   3999,
			ConfRev:  1,
			SmpSynch: 2,
			SmpRate:  &rate,
			SeqData:  []byte{0xab, 0xcd},
			SmpMod:   &mode,
		}},
	}
	if got := marshal(t, f); !bytes.Equal(got, want) {
		t.Errorf("Marshal() =\n% x; want\n% x", got, want)
	}
}

func TestPhsMeasRoundTrip(t *testing.T) {
	var want [Channels]Measurement
	for i := range want {
		want[i] = Measurement{Value: int32(i-4) * 1e8, Quality: uint32(i) << 11}
	}
	b := EncodePhsMeas(want)
	if got, err := DecodePhsMeas(b); got != want || err != nil {
		t.Errorf("DecodePhsMeas() = %v, %v; want %v", got, err, want)
	}
	for _, n := range []int{0, 63, 65} {
		if _, err := DecodePhsMeas(make([]byte, n)); err == nil || !strings.Contains(err.Error(), "want 64") {
			t.Errorf("DecodePhsMeas(%d bytes) = %v; want a refusal", n, err)
		}
	}
}

// raw builds a frame with one ASDU from the encoded fields. head is inserted before seqASDU.
func raw(head []byte, fields ...[]byte) []byte {
	seq := ber.Append(nil, 0xa2, ber.Append(nil, 0x30, bytes.Join(fields, nil)))
	pdu := ber.Append(nil, 0x60, append(head, seq...))
	n := headerSize + len(pdu)
	return append([]byte{0x40, 0, byte(n >> 8), byte(n), 0, 0, 0, 0}, pdu...)
}

func fields() [][]byte {
	return [][]byte{[]byte("\x80\x01M"), nil, {0x82, 2, 0, 7}, {0x83, 4, 0, 0, 0, 1}, nil, {0x85, 1, 2}, nil,
		{0x87, 2, 9, 9}, nil}
}

func TestAcceptsDeviceEncodings(t *testing.T) {
	plain := []byte{0x80, 1, 1}
	for what, head := range map[string][]byte{
		"noASDU in two bytes":             {0x80, 2, 0, 1},
		"a length in long form":           {0x80, 0x81, 1, 1},
		"the security field":              {0x80, 1, 1, 0x81, 1, 0},
		"the security field, constructed": {0x80, 1, 1, 0xa1, 2, 0x80, 0},
	} {
		f, err := Unmarshal(raw(head, fields()...))
		if err != nil || f.ASDUs[0].SmpCnt != 7 {
			t.Errorf("%s: Unmarshal() = %+v, %v", what, f, err)
		}
	}
	in := fields()
	in[8] = []byte{0x89, 8, 1, 2, 3, 4, 5, 6, 7, 8}
	f, err := Unmarshal(append(raw(plain, in...), make([]byte, 20)...))
	if err != nil || !bytes.Equal(f.ASDUs[0].GmIdentity, []byte{1, 2, 3, 4, 5, 6, 7, 8}) {
		t.Errorf("gmIdentity and Ethernet padding: Unmarshal() = %+v, %v", f, err)
	}
}

// The test frames come from merging units in service. Each has one peculiarity.
func TestRealMergingUnitFrames(t *testing.T) {
	rate, mode := uint16(4800), uint16(1)
	for _, c := range []struct {
		what, frame string
		want        func(*ASDU)
		note        string // the expected deviation, or ""
	}{
		{"no smpSynch", "40000063000000006059800101a254305280044d55303182020001830400000001874000000000000000000000" +
			"000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000" +
			"000000000000000000",
			func(a *ASDU) { a.SmpSynch = 0 }, "smpSynch at offset 17: missing"},
		{"a smpMod of one byte",
			"4000006900000000605f800101a25a305880044d55303182020001830400000001850102874000000000000000" +
				"000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000" +
				"000000000000000000000000880101",
			func(a *ASDU) { a.SmpMod = &mode }, ""},
		{"a smpRate of four bytes",
			"4000006c000000006062800101a25d305b80044d553031820200018304000000018501028604000012c0874000" +
				"000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000" +
				"000000000000000000000000000000000000",
			func(a *ASDU) { a.SmpRate = &rate }, ""},
		{"a field behind the samples",
			"4000006c000000006062800101a25d305b80044d55303182020001830400000001850102874000000000000000" +
				"000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000" +
				"000000000000000000000000840400000001",
			func(*ASDU) {}, "refrTm at offset 104: 4 bytes, want 8"},
	} {
		b, err := hex.DecodeString(c.frame)
		if err != nil {
			t.Fatal(err)
		}
		want := ASDU{SvID: "MU01", SmpCnt: 1, ConfRev: 1, SmpSynch: 2, SeqData: make([]byte, 64)}
		c.want(&want)
		f, err := Unmarshal(b)
		if err != nil || !reflect.DeepEqual(f.ASDUs, []ASDU{want}) || !strings.Contains(noted(f), c.note) ||
			(c.note == "") != (len(f.Deviations) == 0) {
			t.Errorf("%s: Unmarshal() = %+v, %v, noted %q; want %+v and %q",
				c.what, f.ASDUs, err, noted(f), want, c.note)
		}
	}
}

// noted returns the frame's deviations, one per line.
func noted(f Frame) string {
	var lines []string
	for _, e := range f.Deviations {
		lines = append(lines, e.Error())
	}
	return strings.Join(lines, "\n")
}

func TestBadFieldIsADeviation(t *testing.T) {
	plain := []byte{0x80, 1, 1}
	rate := uint16(4800)
	same := func(*ASDU) {}
	for _, c := range []struct {
		head  []byte
		field int
		new   []byte
		want  func(*ASDU)
		note  string // the expected deviation, or ""
	}{
		{plain, 3, []byte{0x83, 1, 1}, same, ""},
		{plain, 2, []byte{0x82, 4, 0, 0, 0, 7}, same, ""},
		{plain, 6, []byte{0x86, 4, 0, 0, 0x12, 0xc0}, func(a *ASDU) { a.SmpRate = &rate }, ""},
		{plain, 8, []byte{0x86, 2, 0x12, 0xc0}, func(a *ASDU) { a.SmpRate = &rate }, ""}, // smpRate after seqData
		{plain, 8, []byte{0x8f, 1, 0}, same, ""},
		{nil, 0, fields()[0], same, "noASDU at offset 10: missing"},
		{[]byte{0x80, 1, 2}, 0, fields()[0], same, "seqASDU at offset 15: 1 ASDUs, but noASDU is 2"},
		{plain, 0, nil, func(a *ASDU) { a.SvID = "" }, "svID at offset 17: missing"},
		{plain, 0, []byte("\x80\x02M\x00"), same, "svID at offset 19: byte 0x00"},
		{plain, 3, nil, func(a *ASDU) { a.ConfRev = 0 }, "confRev at offset 17: missing"},
		{plain, 4, []byte{0x84, 1, 1}, same, "refrTm at offset 32: 1 bytes, want 8"},
		{plain, 5, nil, func(a *ASDU) { a.SmpSynch = 0 }, "smpSynch at offset 17: missing"},
		{plain, 6, []byte{0x86, 3, 1, 0, 0}, same, "smpRate at offset 35: 65536 does not fit 16 bits"},
		{plain, 7, nil, func(a *ASDU) { a.SeqData = nil }, "seqData at offset 17: missing"},
		{plain, 8, []byte{0x89, 1, 0}, same, "gmIdentity at offset 39: 1 bytes, want 8"},
	} {
		in := fields()
		in[c.field] = c.new
		want := ASDU{SvID: "M", SmpCnt: 7, ConfRev: 1, SmpSynch: 2, SeqData: []byte{9, 9}}
		c.want(&want)
		got, err := Unmarshal(raw(c.head, in...))
		if err != nil || !reflect.DeepEqual(got.ASDUs, []ASDU{want}) || !strings.Contains(noted(got), c.note) ||
			(c.note == "") != (len(got.Deviations) == 0) {
			t.Errorf("field %d as % x: Unmarshal() = %+v, %v, noted %q; want %+v and %q",
				c.field, c.new, got.ASDUs, err, noted(got), want, c.note)
		}
	}
}

func TestRejectsMissingSmpCnt(t *testing.T) {
	for _, c := range []struct {
		new  []byte
		want string
	}{
		{nil, "smpCnt at offset 17: missing"},
		{[]byte{0x82, 3, 1, 0, 0}, "smpCnt at offset 22: 65536 does not fit 16 bits"},
	} {
		in := fields()
		in[2] = c.new
		if _, err := Unmarshal(raw([]byte{0x80, 1, 1}, in...)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Unmarshal() = %v; want %s", err, c.want)
		}
	}
	if _, err := Unmarshal([]byte{0x40, 0, 0, 12, 0, 0, 0, 0, 0x60, 2, 0xa2, 0}); err == nil ||
		!strings.Contains(err.Error(), "no ASDU") {
		t.Errorf("Unmarshal() of no ASDU = %v", err)
	}
}

func TestBadASDUIsSkipped(t *testing.T) {
	b := marshal(t, Frame{ASDUs: []ASDU{asdu(1), asdu(2), asdu(3)}})
	second := bytes.Index(b, []byte{0x82, 2, 0, 2})
	b[second] = 0x8f
	got, err := Unmarshal(b)
	if err != nil || len(got.ASDUs) != 2 || got.ASDUs[1].SmpCnt != 3 ||
		!strings.Contains(noted(got), "ASDU 1 at offset") {
		t.Errorf("Unmarshal() = %+v, %v; want the first and the third", got, err)
	}
}

func TestASDUCountIsBounded(t *testing.T) {
	one := ber.Append(nil, 0x30, []byte{0x82, 1, 1})
	pdu := ber.Append(nil, 0x60, ber.Append([]byte{0x80, 1, 100}, 0xa2, bytes.Repeat(one, 100)))
	if got, err := Unmarshal(append(make([]byte, headerSize), pdu...)); err != nil || len(got.ASDUs) != maxASDUs {
		t.Errorf("Unmarshal() = %d ASDUs, %v; want %d", len(got.ASDUs), err, maxASDUs)
	}
}

func TestRejectsTruncatedFrames(t *testing.T) {
	good := marshal(t, Frame{ASDUs: []ASDU{full(), asdu(1)}})
	for n := range good {
		b := bytes.Clone(good[:n])
		if _, err := Unmarshal(b); err == nil {
			t.Errorf("the first %d of %d bytes are accepted", n, len(good))
		}
		if n >= headerSize {
			b[2], b[3] = byte(n>>8), byte(n)
			if _, err := Unmarshal(b); err == nil {
				t.Errorf("the first %d of %d bytes are accepted with their length", n, len(good))
			}
		}
	}
}

func TestMarshalRejectsInvalidData(t *testing.T) {
	for _, c := range []struct {
		asdus []ASDU
		want  string
	}{
		{nil, "0 ASDUs, want 1 to 64"},
		{make([]ASDU, 65), "65 ASDUs, want 1 to 64"},
		{[]ASDU{{}, {SvID: strings.Repeat("x", 130)}}, "ASDU 1: svID: a string of 130 bytes"},
		{[]ASDU{{DatSet: "\t"}}, "ASDU 0: datSet: byte 0x09"},
		{[]ASDU{{RefrTm: []byte{1}}}, "ASDU 0: refrTm: 1 bytes, want 8"},
		{[]ASDU{{GmIdentity: []byte{1}}}, "ASDU 0: gmIdentity: 1 bytes, want 8"},
		{[]ASDU{{SeqData: make([]byte, 1500)}}, "at most 1500 fit a frame"},
	} {
		if _, err := Marshal(Frame{ASDUs: c.asdus}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Marshal() = %v; want %q", err, c.want)
		}
	}
}

// FuzzUnmarshal checks that no input causes a panic, and that a conforming frame survives a round trip.
func FuzzUnmarshal(f *testing.F) {
	for _, frame := range []Frame{
		{ASDUs: []ASDU{asdu(1)}},
		{Simulated: true, ASDUs: []ASDU{full(), full()}},
		{ASDUs: make([]ASDU, 64)},
	} {
		b, err := Marshal(frame)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
		f.Add(b[:len(b)/2])
	}
	f.Add(raw([]byte{0x80, 2, 0, 1, 0x81, 1, 0}, fields()...))
	f.Fuzz(func(t *testing.T, b []byte) {
		first, err := Unmarshal(b)
		if err != nil {
			return
		}
		size := 0
		for _, a := range first.ASDUs {
			size += len(a.SvID) + len(a.DatSet) + len(a.SeqData)
		}
		if size > len(b) || len(first.ASDUs) > maxASDUs {
			t.Fatalf("%d ASDUs with %d bytes out of %d", len(first.ASDUs), size, len(b))
		}
		encoded, err := Marshal(first)
		if len(first.Deviations) > 0 {
			return
		}
		if err != nil && !errors.Is(err, errTooLong) {
			t.Fatalf("Marshal(%+v) = %v", first, err)
		}
		if err != nil {
			return
		}
		second, err := Unmarshal(encoded)
		if err != nil || !reflect.DeepEqual(first, second) {
			t.Fatalf("%+v comes back as %+v, %v", first, second, err)
		}
	})
}
