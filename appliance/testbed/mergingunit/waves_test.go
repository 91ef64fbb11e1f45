package mergingunit

import (
	"testing"

	"bumpless/appliance/testbed/protection"
)

// The test starts a short circuit at each possible point of the sine wave.
func TestTheProtectionTripsWithinOneCycleOfAFaultAndResetsAfterIt(t *testing.T) {
	for _, rate := range []int{200, 1600, 4000} {
		cycle := rate / frequencyHz
		for offset := range cycle {
			element := protection.NewOvercurrent(uint16(rate))
			begin := 3*cycle + offset
			end := begin + 3*cycle
			for n := range end + 3*cycle {
				trip := element.Sample(uint16(n%rate), waves(float64(n)/float64(rate), n >= begin && n < end))
				mustTrip, mustNot := n >= begin+cycle && n < end, n < begin || n >= end+cycle
				if mustTrip && !trip || mustNot && trip {
					t.Fatalf("%d samples/s, fault from sample %d to %d: Sample(%d) = %v; want %v",
						rate, begin, end, n, trip, !trip)
				}
			}
		}
	}
}

// QEMU can hold one old frame for a guest that it has not started yet.
func TestTheProtectionDoesNotTripOnASingleStaleFrame(t *testing.T) {
	const rate = 1600
	element := protection.NewOvercurrent(rate)
	for n := range 200 {
		smpCnt, stale := n, n >= 100 && n < 100+samplesPerFrame
		if stale {
			smpCnt += 500
		}
		if element.Sample(uint16(smpCnt), waves(float64(smpCnt)/rate, stale)) {
			t.Fatalf("Sample(%d) = true; want false", n)
		}
	}
}
