package stationbus

import (
	"testing"
	"time"

	"bumpless/iec61850/data"
	"bumpless/iec61850/sv"
	"bumpless/watchdog/deadline"
)

// A guest's redundant partner counts as able to trip only if its streams are on time, have good quality and are not in
// test mode.
func TestSampledValuesOfBadQualityProveNothing(t *testing.T) {
	for name, quality := range map[string]uint32{"invalid": 0x1, "test": 0x800} {
		var channels [sv.Channels]sv.Measurement
		for i := range channels {
			channels[i].Quality = quality
		}
		f := follow(expected{Expected: deadline.Expected{Kind: deadline.SV, Ref: "MU01", RatePerS: 4000}}, 0)
		for n := range 4000 {
			f.receiveSV(time.Duration(n)*250*time.Microsecond, false, sv.ASDU{
				SvID:     "MU01",
				SmpCnt:   uint16(n),
				SmpSynch: 2,
				SeqData:  sv.EncodePhsMeas(channels),
			})
		}
		if got := f.Evaluate(time.Second).State; got == deadline.OnTime {
			t.Errorf("all 8 channels have quality %s, but the stream is %s", name, got)
		}
	}
}

func TestOnlyNamedMembersCount(t *testing.T) {
	value, good, questionable := data.Value{Kind: data.Boolean}, bits(0, 0), bits(0xc0, 0)
	object := data.Value{Kind: data.Structure, Elements: []data.Value{value, good}}
	set := []data.Value{value, good, value, questionable, object, value}
	var channels [sv.Channels]sv.Measurement
	channels[2].Quality, channels[3].Quality, channels[4].Quality = 0x3, 0x3, 0x2000 // questionable; derived
	for _, tt := range []struct {
		members   []int
		goose, sv deadline.State
	}{
		{nil, deadline.Invalid, deadline.Invalid},
		{[]int{1, 2, 5}, "", ""},
		{[]int{1, 3}, deadline.Invalid, deadline.Invalid},
		{[]int{4}, deadline.Invalid, deadline.Invalid},
		{[]int{6}, deadline.Invalid, ""}, // a GOOSE member without a quality
		{[]int{9}, deadline.Invalid, deadline.Invalid},
	} {
		if got, reason := gooseQuality(set, tt.members); got != tt.goose {
			t.Errorf("gooseQuality(members %v) = %q, %q; want %q", tt.members, got, reason, tt.goose)
		}
		if got, reason := svQuality(sv.EncodePhsMeas(channels), tt.members); got != tt.sv {
			t.Errorf("svQuality(members %v) = %q, %q; want %q", tt.members, got, reason, tt.sv)
		}
	}
}

func TestSamplesWithoutQualityAreNotMisread(t *testing.T) {
	twoFloats := []byte{0x42, 0x48, 0, 1, 0x42, 0x48, 0x08, 0x03}
	if got, reason := svQuality(twoFloats, nil); got != "" {
		t.Errorf("svQuality() = %q, %q; want no flaw", got, reason)
	}
}

func FuzzSVQuality(f *testing.F) {
	f.Add(make([]byte, 64), uint8(7))
	f.Fuzz(func(t *testing.T, seqData []byte, member uint8) {
		for _, members := range [][]int{nil, {int(member) + 1}} {
			if flaw, reason := svQuality(seqData, members); (flaw == "") != (reason == "") {
				t.Errorf("svQuality() = %q, %q; want both or neither", flaw, reason)
			}
		}
	})
}
