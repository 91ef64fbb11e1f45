package ied

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/frontend"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
)

func TestTheStreamRepeatsChangesAndMarksOldData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		views, v, start := frontend.NewViews(), sampleView(), time.Now()
		views.Set(v)
		time.AfterFunc(1500*time.Millisecond, func() { // a guest's arrival must not disturb the stream
			v.Guests = append(v.Guests, sampleGuest(3))
			views.Set(v)
		})
		time.AfterFunc(2500*time.Millisecond, func() {
			v.IfLost = slices.Clone(v.IfLost)
			v.IfLost[0].Tolerated = false
			views.Set(v)
		})
		ctx, cancel := context.WithTimeout(t.Context(), 7505*time.Millisecond)
		defer cancel()
		var times []int64
		var states []string
		confRev := build(t, sampleView(), nil).IED.Devices[0].GOOSE[0].ConfRev
		must(t, publish(ctx, sampleDevice(), views, func(e ether.Frame) error {
			f, err := goose.Unmarshal(e.Payload)
			if err != nil || len(f.Deviations) > 0 || f.APPID != 0x3f01 || e.VLAN.ID != 1006 ||
				f.PDU.ConfRev != confRev {
				return fmt.Errorf("invalid frame %+v: %v", f, err)
			}
			if times = append(times, time.Since(start).Milliseconds()); f.PDU.SqNum == 0 {
				values := f.PDU.AllData
				states = append(states, fmt.Sprint(f.PDU.StNum, ": ", show(values), ", ", show(values[14:])))
			}
			return nil
		}))
		if want := []int64{
			0, 4, 12, 28, 60, 124, 252, 508, 1020, 2020,
			2500, 2504, 2512, 2528, 2560, 2624, 2752, 3008, 3520, 4520, 5520, 6520, 7500, 7504,
		}; !slices.Equal(times, want) {
			t.Errorf("frames are sent at %v ms; want %v", times, want)
		}
		if want := []string{"1: true, true", "2: true, false", "3: false old, false old"}; !slices.Equal(states, want) {
			t.Errorf("redundant and can be lost are %q; want %q", states, want)
		}
	})
}
