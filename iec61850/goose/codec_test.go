package goose

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/iec61850/ber"
	"bumpless/iec61850/data"
)

// example returns a frame with every kind of data.
func example() Frame {
	return Frame{APPID: 0x3001, PDU: PDU{
		GocbRef:             "P1LD0/LLN0$GO$gcb1",
		TimeAllowedToLiveMs: 1500,
		DatSet:              "P1LD0/LLN0$ds1",
		GoID:                "trip",
		T:                   data.At(time.Unix(1700000000, 5e8), data.ClockNotSynchronised|10),
		StNum:               7,
		SqNum:               300,
		ConfRev:             2,
		AllData: []data.Value{
			{Kind: data.Boolean, Bool: true},
			{Kind: data.BitString, Bytes: []byte{0x40}, Padding: 6},
			{Kind: data.Integer, Int: -70000},
			{Kind: data.Unsigned, Uint: 1 << 63},
			{Kind: data.Float, Float: 230.5},
			{Kind: data.Float, Float: math.Pi, Wide: true},
			{Kind: data.OctetString, Bytes: []byte{1, 2, 3}},
			{Kind: data.VisibleString, Text: "bay 1"},
			{Kind: data.UtcTime, Time: data.Timestamp{Seconds: 1, Fraction: 1<<24 - 1, Quality: data.ClockFailure}},
			{Kind: data.BinaryTime, OfDay: data.TimeOfDay{Ms: 86_399_999, Days: 15000, Dated: true}},
			{Kind: data.BinaryTime, OfDay: data.TimeOfDay{Ms: 1}},
			{Kind: data.MMSString, Text: "Umspannwerk Köln"},
			{
				Kind: data.Structure,
				Elements: []data.Value{
					{Kind: data.Boolean},
					{Kind: data.Array, Elements: []data.Value{data.NewInt(1), data.NewInt(2)}},
				},
			},
			{Kind: data.Structure},
			{Kind: data.OctetString},
			{Kind: data.VisibleString},
			{Kind: data.BitString},
		},
	}}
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
	simulated, bare := example(), example()
	simulated.Simulated, simulated.PDU.Simulation, simulated.PDU.NdsCom = true, true, true
	bare.PDU.GoID, bare.PDU.AllData = "", nil
	deep := example()
	deep.PDU.AllData = []data.Value{nested(data.MaxDepth)}
	for what, f := range map[string]Frame{
		"every kind of data": example(),
		"simulated":          simulated,
		"no data":            bare,
		"deep":               deep,
	} {
		if got, err := Unmarshal(marshal(t, f)); err != nil || !reflect.DeepEqual(got, f) {
			t.Errorf("%s: Unmarshal(Marshal()) = %+v, %v; want %+v", what, got, err, f)
		}
	}
}

// nested returns a BOOLEAN inside depth nested structures.
func nested(depth int) data.Value {
	d := data.Value{Kind: data.Boolean}
	for range depth {
		d = data.Value{Kind: data.Structure, Elements: []data.Value{d}}
	}
	return d
}

func TestFrameEncoding(t *testing.T) {
	f := Frame{APPID: 0x0001, Simulated: true, PDU: PDU{
		GocbRef:             "A",
		TimeAllowedToLiveMs: 300,
		DatSet:              "B",
		GoID:                "C",
		T:                   data.Timestamp{Seconds: 0x01020304, Fraction: 0x050607, Quality: 8},
		StNum:               1,
		SqNum:               128,
		Simulation:          true,
		ConfRev:             1,
		AllData:             []data.Value{{Kind: data.Boolean, Bool: true}},
	}}
	want := []byte{0x00, 0x01, 0x00, 0x38, 0x80, 0x00, 0x00, 0x00, 0x61, 0x2e,
		0x80, 1, 'A', 0x81, 2, 0x01, 0x2c, 0x82, 1, 'B', 0x83, 1, 'C', 0x84, 8, 1, 2, 3, 4, 5, 6, 7, 8,
		0x85, 1, 1, 0x86, 2, 0, 0x80, 0x87, 1, 0xff, 0x88, 1, 1, 0x89, 1, 0, 0x8a, 1, 1, 0xab, 3, 0x83, 1, 0xff}
	want[3] = byte(len(want))
	want[9] = byte(len(want) - 10)
	if got := marshal(t, f); !bytes.Equal(got, want) {
		t.Errorf("Marshal() =\n% x; want\n% x", got, want)
	}
}

func TestTrailingPaddingIsIgnored(t *testing.T) {
	b := append(marshal(t, example()), make([]byte, 46)...)
	if got, err := Unmarshal(b); err != nil || !reflect.DeepEqual(got, example()) {
		t.Errorf("Unmarshal() = %+v, %v", got, err)
	}
}

// raw builds a frame of elements that Marshal would not write.
func raw(elements ...[]byte) []byte {
	pdu := ber.Append(nil, 0x61, bytes.Join(elements, nil))
	n := headerSize + len(pdu)
	return append([]byte{0x30, 0x01, byte(n >> 8), byte(n), 0, 0, 0, 0}, pdu...)
}

// fields returns the encoded fields of a minimal goosePdu. Tests replace some of them.
func fields() [][]byte {
	return [][]byte{
		[]byte("\x80\x01A"), {0x81, 1, 100}, []byte("\x82\x01B"), []byte("\x83\x01C"),
		{0x84, 8, 0, 0, 0, 1, 0, 0, 0, 0},
		{0x85, 1, 1}, {0x86, 1, 0}, {0x87, 1, 0}, {0x88, 1, 1}, {0x89, 1, 0}, {0x8a, 1, 1}, {0xab, 3, 0x83, 1, 1},
	}
}

// minimal returns the decoded form of fields().
func minimal() PDU {
	return PDU{
		GocbRef:             "A",
		TimeAllowedToLiveMs: 100,
		DatSet:              "B",
		GoID:                "C",
		T:                   data.Timestamp{Seconds: 1},
		StNum:               1,
		ConfRev:             1,
		AllData:             []data.Value{{Kind: data.Boolean, Bool: true}},
	}
}

func TestAcceptsDeviceEncodings(t *testing.T) {
	quality := data.Value{Kind: data.BitString, Padding: 3, Bytes: []byte{0x00, 0x07}}
	for _, c := range []struct {
		what  string
		field int
		new   []byte
		want  func(*PDU)
	}{
		{"integers of fixed width", 5, []byte{0x85, 4, 0, 0, 0, 9}, func(p *PDU) { p.StNum = 9 }},
		{"an unsigned without its sign byte", 6, []byte{0x86, 4, 0xff, 0xff, 0xff, 0xff},
			func(p *PDU) { p.SqNum = 1<<32 - 1 }},
		{"TRUE as 0x01", 9, []byte{0x89, 1, 1}, func(p *PDU) { p.NdsCom = true }},
		{"a length in long form", 1, []byte{0x81, 0x82, 0, 2, 1, 0}, func(p *PDU) { p.TimeAllowedToLiveMs = 256 }},
		{"no goID", 3, nil, func(p *PDU) { p.GoID = "" }},
		{"an empty goID", 3, []byte{0x83, 0}, func(p *PDU) { p.GoID = "" }},
		{"no simulation", 7, nil, func(*PDU) {}},
		{"no ndsCom", 9, nil, func(*PDU) {}},
		{"set padding bits in a quality", 11, []byte{0xab, 5, 0x84, 3, 3, 0, 0x07},
			func(p *PDU) { p.AllData = []data.Value{quality} }},
		{"a float", 11, []byte{0xab, 7, 0x87, 5, 8, 0x43, 0x66, 0x80, 0},
			func(p *PDU) { p.AllData = []data.Value{{Kind: data.Float, Float: 230.5}} }},
		{"a BinaryTime with its day", 11, []byte{0xab, 8, 0x8c, 6, 0, 0, 0, 0x13, 0, 2}, func(p *PDU) {
			p.AllData = []data.Value{{Kind: data.BinaryTime, OfDay: data.TimeOfDay{Ms: 19, Days: 2, Dated: true}}}
		}},
		{"a BinaryTime of 4 bytes", 11, []byte{0xab, 6, 0x8c, 4, 0, 0, 1, 0}, func(p *PDU) {
			p.AllData = []data.Value{{Kind: data.BinaryTime, OfDay: data.TimeOfDay{Ms: 256}}}
		}},
		{"an MMSString", 11, []byte("\xab\x06\x90\x04K\xc3\xbc1"), func(p *PDU) {
			p.AllData = []data.Value{{Kind: data.MMSString, Text: "Kü1"}}
		}},
		{"an extension behind allData", 11, []byte{0xab, 3, 0x83, 1, 1, 0xac, 2, 0x80, 0}, func(*PDU) {}},
	} {
		in := fields()
		in[c.field] = c.new
		want := minimal()
		c.want(&want)
		if got, err := Unmarshal(raw(in...)); err != nil || !reflect.DeepEqual(got.PDU, want) ||
			len(got.Deviations) != 0 {
			t.Errorf("%s: Unmarshal() = %+v, %v; want %+v", c.what, got.PDU, err, want)
		}
	}
}

// The test frames come from devices in service. Each has one peculiarity.
func TestRealDeviceFrames(t *testing.T) {
	flag := data.Value{Kind: data.Boolean, Bool: true}
	for _, c := range []struct {
		what, frame string
		want        []data.Value
		note        string // the expected deviation, or ""
	}{
		{"a BinaryTime in the data set",
			"0001006e0000000061648015424159314c44302f4c4c4e3024474f246763623031810207d08210424159314c44" +
				"302f4c4c4e30244453318307424159315f47318408660000008000000a8501018601008701008801018901008a" +
				"0103ab10850204d28c060000000013ff8502162e",
			[]data.Value{
				{Kind: data.Integer, Int: 1234},
				{Kind: data.BinaryTime, OfDay: data.TimeOfDay{Days: 0x13ff, Dated: true}},
				{Kind: data.Integer, Int: 5678},
			}, ""},
		{"an MMSString in the data set",
			"0001006700000000615d8015424159314c44302f4c4c4e3024474f246763623031810207d08210424159314c44" +
				"302f4c4c4e30244453318307424159315f47318408660000008000000a8501018601008701008801018901008a" +
				"0102ab0983010190044bc3bc31",
			[]data.Value{flag, {Kind: data.MMSString, Text: "Kü1"}}, ""},
		{"a length field without the header's 8 bytes",
			"000100590000000061578015424159314c44302f4c4c4e3024474f246763623031810207d08210424159314c44" +
				"302f4c4c4e30244453318307424159315f47318408660000008000000a8501018601008701008801018901008a" +
				"0101ab03830101",
			[]data.Value{flag}, "length field at offset 2: 89, the PDU ends at 97 of 97 bytes"},
		{"numDatSetEntries counts the members of a structure",
			"000100720000000061688015424159314c44302f4c4c4e3024474f246763623031810207d08210424159314c44" +
				"302f4c4c4e30244453318307424159315f47318408660000008000000a8501018601008701008801018901008a" +
				"0103ab14a21283010184030300009108660000008000000a",
			[]data.Value{{
				Kind: data.Structure,
				Elements: []data.Value{flag, {Kind: data.BitString, Padding: 3, Bytes: []byte{0, 0}},
					{Kind: data.UtcTime, Time: data.Timestamp{Seconds: 0x66000000, Fraction: 0x800000, Quality: 10}}},
			}}, "1 entries, but numDatSetEntries is 3"},
	} {
		b, err := hex.DecodeString(c.frame)
		if err != nil {
			t.Fatal(err)
		}
		f, err := Unmarshal(b)
		if err != nil || !reflect.DeepEqual(f.PDU.AllData, c.want) || !strings.Contains(noted(f), c.note) ||
			(c.note == "") != (len(f.Deviations) == 0) {
			t.Errorf("%s: Unmarshal() = %+v, %v, noted %q; want %+v and %q",
				c.what, f.PDU.AllData, err, noted(f), c.want, c.note)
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
	deep, err := nested(data.MaxDepth).Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	deep = ber.Append(nil, 0xa2, deep)
	value := func(d ...data.Value) func(*PDU) { return func(p *PDU) { p.AllData = d } }
	same := func(*PDU) {}
	for _, c := range []struct {
		field int
		new   []byte
		want  func(*PDU)
		note  string
	}{
		{0, []byte("\x80\x02A\x00"), same, "gocbRef at offset 12: byte 0x00"},
		{0, ber.Append(nil, 0x80, bytes.Repeat([]byte("x"), 140)),
			func(p *PDU) { p.GocbRef = strings.Repeat("x", 140) },
			"gocbRef at offset 14: a string of 140 bytes, at most 129"},
		{2, nil, func(p *PDU) { p.DatSet = "" }, "datSet at offset 10: missing"},
		{3, []byte("\x83\x02K\xf6"), func(p *PDU) { p.GoID = `K\xf6` }, "goID at offset 21: byte 0xf6"},
		{4, []byte{0x84, 7, 0, 0, 0, 1, 0, 0, 0}, func(p *PDU) { p.T = data.Timestamp{} },
			"t at offset 24: 7 bytes, want 8"},
		{7, []byte{0x87, 2, 0, 0}, same, "simulation at offset 40: a boolean of 2 bytes"},
		{8, nil, func(p *PDU) { p.ConfRev = 0 }, "confRev at offset 10: missing"},
		{10, []byte{0x8a, 1, 3}, same, "allData at offset 52: 1 entries, but numDatSetEntries is 3"},
		{10, nil, same, "numDatSetEntries at offset 10: missing"},
		{11, nil, value(), "allData at offset 10: missing"},
		{11, []byte{0xab, 3, 0x83, 2, 1}, value(),
			"allData[0] at offset 52: value of tag 0x83 at offset 52: truncated"},
		{11, []byte{0xab, 3, 0x9e, 1, 5}, value(data.Value{Tag: 0x9e, Bytes: []byte{5}}),
			"allData[0] at offset 54: a value of an unknown tag"},
		{11, []byte{0xab, 5, 0xa2, 3, 0x84, 1, 9}, value(data.Value{
			Kind:     data.Structure,
			Elements: []data.Value{{Tag: 0x84, Bytes: []byte{9}}},
		}), "allData[0][0] at offset 56: a bit string"},
		{11, []byte{0xab, 3, 0x84, 1, 1}, value(data.Value{Tag: 0x84, Bytes: []byte{1}}),
			"allData[0] at offset 54: a bit string"},
		{11, []byte{0xab, 4, 0x83, 2, 0, 0}, value(data.Value{Tag: 0x83, Bytes: []byte{0, 0}}), "a boolean of 2 bytes"},
		{11, []byte{0xab, 3, 0x91, 1, 1}, value(data.Value{Tag: 0x91, Bytes: []byte{1}}),
			"allData[0] at offset 54: a UtcTime of another length"},
		{11, []byte{0xab, 3, 0x8c, 1, 1}, value(data.Value{Tag: 0x8c, Bytes: []byte{1}}),
			"allData[0] at offset 54: a BinaryTime of another length"},
		{11, []byte{0xab, 5, 0x8a, 3, 'O', 'N', 0}, value(data.Value{Kind: data.VisibleString, Text: "ON"}),
			"byte 0x00 at index 2"},
		{11, []byte{0xab, 3, 0x90, 1, 0xfc}, value(data.Value{Kind: data.MMSString, Text: "\ufffd"}),
			"an MMSString that is not UTF-8"},
		{11, ber.Append(nil, 0xab, deep), nil, "allData[0][0][0][0][0][0][0][0][0] at offset 70: nested deeper than 8"},
		{11, ber.Append(nil, 0xab, bytes.Repeat([]byte{0x8a, 0}, data.MaxElements+1)), value(),
			"allData[512] at offset 56: more than 512 entries"},
	} {
		in := fields()
		in[c.field] = c.new
		want := minimal()
		got, err := Unmarshal(raw(in...))
		if c.want == nil { // check only that the frame is accepted
			want = got.PDU
		} else {
			c.want(&want)
		}
		if err != nil || !reflect.DeepEqual(got.PDU, want) || !strings.Contains(noted(got), c.note) ||
			len(got.Deviations) != 1 {
			t.Errorf("field %d as % .20x: Unmarshal() = %+v, %v, noted %q; want %+v and %q",
				c.field, c.new, got.PDU, err, noted(got), want, c.note)
		}
	}
}

func TestRejectsMissingKeyFields(t *testing.T) {
	for _, c := range []struct {
		field int
		new   []byte
		want  string
	}{
		{0, nil, "goosePdu has no gocbRef"},
		{1, nil, "timeAllowedtoLive at offset 10: missing"},
		{1, []byte{0x81, 0}, "timeAllowedtoLive at offset 15: an empty integer"},
		{1, []byte{0x81, 5, 1, 0, 0, 0, 0}, "timeAllowedtoLive at offset 15: 4294967296 does not fit 32 bits"},
		{5, nil, "stNum at offset 10: missing"},
		{6, []byte{0x86, 0x80}, "sqNum at offset 10: missing"},
	} {
		in := fields()
		in[c.field] = c.new
		if _, err := Unmarshal(raw(in...)); err == nil || !strings.Contains(err.Error(), "decode GOOSE: "+c.want) {
			t.Errorf("Unmarshal() = %v; want %s", err, c.want)
		}
	}
}

// Some devices send a wrong length in the header. The length of goosePdu takes precedence.
func TestWrongLengthIsADeviation(t *testing.T) {
	for _, length := range []int{0, 7, len(marshal(t, example())) - 8, len(marshal(t, example())) + 14, 1501, 65535} {
		b := marshal(t, example())
		b[2], b[3] = byte(length>>8), byte(length)
		got, err := Unmarshal(b)
		if err != nil || !reflect.DeepEqual(got.PDU, example().PDU) ||
			!strings.Contains(noted(got), "length field at offset 2") {
			t.Errorf("length %d: Unmarshal() = %+v, %v", length, got, err)
		}
	}
}

// A station bus carries thousands of frames per second, so field names must be formatted only for deviations.
func TestUnmarshalAllocations(t *testing.T) {
	f := example()
	f.PDU.AllData = f.PDU.AllData[:8]
	b := marshal(t, f)
	if n := testing.AllocsPerRun(100, func() { _, _ = Unmarshal(b) }); n > 9 {
		t.Errorf("%v allocations for a frame of 8 entries; want at most 9", n)
	}
}

func TestRejectsNonGoosePDU(t *testing.T) {
	good := marshal(t, example())
	for what, b := range map[string][]byte{
		"nothing":       nil,
		"half a header": good[:7],
		"a header":      good[:8],
		"another PDU":   append([]byte{0, 0, 0, 10, 0, 0, 0, 0}, 0x60, 0),
	} {
		if _, err := Unmarshal(b); err == nil ||
			!(strings.Contains(err.Error(), "offset") || errors.Is(err, ber.ErrTruncated)) {
			t.Errorf("%s: %v; want an error with an offset", what, err)
		}
	}
}

func TestRejectsTruncatedFrames(t *testing.T) {
	good := marshal(t, example())
	for n := range good {
		b := bytes.Clone(good[:n])
		if n > 4 {
			b[2], b[3] = byte(n>>8), byte(n)
		}
		if _, err := Unmarshal(b); err == nil {
			t.Errorf("the first %d of %d bytes are accepted", n, len(good))
		}
	}
}

func TestMarshalRejectsInvalidData(t *testing.T) {
	for _, c := range []struct {
		what string
		set  func(*PDU)
		want string
	}{
		{"long reference", func(p *PDU) { p.GocbRef = strings.Repeat("x", 130) }, "gocbRef: a string of 130 bytes"},
		{"control character", func(p *PDU) { p.DatSet = "a\nb" }, "datSet: byte 0x0a"},
		{"not ASCII", func(p *PDU) { p.GoID = "é" }, "goID: byte 0xc3"},
		{"too many members", func(p *PDU) { p.AllData = make([]data.Value, 513) }, "at most 512"},
		{"no kind", func(p *PDU) { p.AllData = make([]data.Value, 1) }, "allData[0]: kind 0x00"},
		{"control character in a member", func(p *PDU) {
			p.AllData = []data.Value{{Kind: data.VisibleString, Text: "\x7f"}}
		}, "allData[0]: byte 0x7f"},
		{"not UTF-8", func(p *PDU) { p.AllData = []data.Value{{Kind: data.MMSString, Text: "\xff"}} }, "not UTF-8"},
		{"too many unused bits", func(p *PDU) {
			p.AllData = []data.Value{{Kind: data.BitString, Padding: 8, Bytes: []byte{0}}}
		}, "8 unused bits"},
		{"unused bits of nothing", func(p *PDU) {
			p.AllData = []data.Value{{Kind: data.BitString, Padding: 1}}
		}, "1 unused bits"},
		{"too deep", func(p *PDU) { p.AllData = []data.Value{nested(data.MaxDepth + 1)} }, "nested deeper"},
		{"too many elements", func(p *PDU) {
			p.AllData = []data.Value{{Kind: data.Array, Elements: slices.Repeat([]data.Value{data.NewText("")}, 513)}}
		}, "at most 512"},
		{"more than a frame", func(p *PDU) {
			p.AllData = []data.Value{{Kind: data.OctetString, Bytes: make([]byte, 1450)}}
		}, "at most 1500 fit a frame"},
	} {
		f := example()
		c.set(&f.PDU)
		if _, err := Marshal(f); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: Marshal() = %v; want %q", c.what, err, c.want)
		}
	}
}

// FuzzUnmarshal checks that no input causes a panic, and that a conforming frame survives a round trip.
func FuzzUnmarshal(f *testing.F) {
	for _, frame := range []Frame{example(), {}, {PDU: PDU{AllData: []data.Value{nested(data.MaxDepth)}}}} {
		b, err := Marshal(frame)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
		f.Add(b[:len(b)/2])
	}
	f.Add(raw(fields()...))
	f.Add(raw(append(fields()[:11], []byte{0xab, 9, 0x8c, 4, 0, 0, 0, 1, 0x90, 1, 0xff})...))
	f.Add(raw(append(fields()[:11], ber.Append(nil, 0xab, bytes.Repeat([]byte{0xa2, 0}, 300)))...))
	f.Fuzz(func(t *testing.T, b []byte) {
		first, err := Unmarshal(b)
		if err != nil {
			return
		}
		if n := count(first.PDU.AllData); n > len(b)/2 {
			t.Fatalf("%d values out of %d bytes", n, len(b))
		}
		encoded, err := Marshal(first)
		if errors.Is(err, errTooLong) || len(first.Deviations) > 0 { // re-encoding may add a sign byte to an unsigned
			return
		}
		if err != nil {
			t.Fatalf("Marshal(%+v) = %v", first, err)
		}
		second, err := Unmarshal(encoded)
		if err != nil || same(first) != same(second) {
			t.Fatalf("%+v comes back as %+v, %v", first, second, err)
		}
	})
}

// same returns a string that is equal for equal frames. Unlike DeepEqual, it treats NaNs as equal.
func same(f Frame) string { return fmt.Sprintf("%#v", f) }

func count(set []data.Value) int {
	n := len(set)
	for _, d := range set {
		n += count(d.Elements)
	}
	return n
}
