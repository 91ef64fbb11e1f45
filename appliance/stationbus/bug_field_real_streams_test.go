//go:build knownbugs

package stationbus

import (
	"testing"
	"time"

	"bumpless/iec61850/sv"
	"bumpless/watchdog/deadline"
)

// A partner counts as able to trip only if its streams are "on time, with good quality, not in test" (promise 4).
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
