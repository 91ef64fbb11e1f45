package stationbus

import (
	"testing"
	"testing/synctest"
	"time"

	"bumpless/iec61850/ether"
	"bumpless/iec61850/sv"
)

func TestStoppedMergingUnitExplainsASilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newListening(t)
		probe := func(ids ...string) {
			time.Sleep(time.Second)
			l.probed = l.now()
			for _, id := range ids {
				payload, err := sv.Marshal(sv.Frame{ASDUs: []sv.ASDU{{SvID: id, SeqData: make([]byte, 64)}}})
				if err != nil {
					t.Fatal(err)
				}
				l.sampled(ether.Frame{EtherType: sv.EtherType, Payload: payload}, true)
			}
			time.Sleep(time.Second)
		}
		check := func(when string, ago time.Duration, want bool) {
			t.Helper()
			if got := l.InputsFailed(ago); got != want {
				t.Errorf("%s: InputsFailed(%v) = %v; want %v", when, ago, got, want)
			}
		}
		probe("MU01", "MU02")
		check("both units publish", 2*time.Second, false)
		check("no probe since the silence began", 0, true)
		probe("MU02")
		check("one unit has stopped", 2*time.Second, true)
		time.Sleep(time.Hour)
		probe("MU02")
		check("the silence began when the unit stopped", time.Hour+4*time.Second, true)
		check("the silence began long after", 2*time.Second, false)
		l.cutOff = "no carrier"
		check("cut off", 2*time.Second, true)
	})
}
