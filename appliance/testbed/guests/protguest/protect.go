package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"bumpless/appliance/testbed/protection"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

// sampleBuffer is the size of the samples' socket buffer in bytes. It holds more than a second of samples, so it hides
// no backlog of a move. A guest that gets too little CPU time fills its buffer; with the default of package ether, a
// guest of 160 MiB then runs out of memory and panics.
const sampleBuffer = 8 << 20

// startProtection starts the overcurrent protection, unless the guest subscribes to no Sampled Values.
func startProtection(s protection.Settings, c *counters) error {
	if s.SvID == "" {
		return nil
	}
	conn, err := ether.Open("eth0", sv.EtherType)
	if err != nil {
		return err
	}
	if err := conn.SetBuffer(sampleBuffer); err != nil {
		return err
	}
	if s.TripRef != "" {
		discardBacklog(conn, time.Now().Add(2*s.TripMaxTime))
	}
	go protect(conn, s, c)
	return nil
}

// discardBacklog drops all frames until the deadline. The host has queued several seconds of samples during the boot.
// The protection must not trip on them, nor claim to work while it lags behind.
func discardBacklog(conn *ether.Conn, deadline time.Time) {
	for {
		if _, err := conn.Receive(deadline); err != nil {
			return
		}
	}
}

// protect feeds the Sampled Values to the overcurrent element and publishes its trip. One loop does both, so the trip
// stream stops if the protection hangs.
func protect(conn *ether.Conn, s protection.Settings, c *counters) {
	loss, element := sv.Loss{Rate: s.SvRatePerS}, protection.NewOvercurrent(s.SvRatePerS)
	stream := newTripStream(conn, s)
	for trip := false; ; {
		f, err := conn.Receive(stream.publish(trip, c.currentMode()))
		if errors.Is(err, os.ErrDeadlineExceeded) {
			continue
		}
		if err != nil {
			fmt.Println("protguest:", err)
			return
		}
		samples, err := sv.Unmarshal(f.Payload)
		if err != nil {
			continue
		}
		for _, a := range samples.ASDUs {
			if a.SvID != s.SvID {
				continue
			}
			loss.Receive(a.SmpCnt)
			if m, err := sv.DecodePhsMeas(a.SeqData); err == nil {
				trip = element.Sample(a.SmpCnt, m)
			}
		}
		c.setTrip(trip)
		c.samplesReceived.Store(loss.Received)
		c.samplesLost.Store(loss.Lost)
	}
}

// tripStream publishes the trip by GOOSE. Each change is a new state, which is repeated at growing intervals.
type tripStream struct {
	conn      *ether.Conn
	settings  protection.Settings
	publisher *goose.Publisher
	start     time.Time

	trip, inTest bool // the published state
}

func newTripStream(conn *ether.Conn, s protection.Settings) *tripStream {
	frame := goose.Frame{APPID: s.TripAPPID(), PDU: goose.PDU{
		GocbRef: s.TripRef, DatSet: s.TripDataSetRef(), GoID: "trip", ConfRev: protection.TripConfRev,
	}}
	timing := goose.Timing{T1: protection.TripMinTime, T0: s.TripMaxTime, Lives: 3}
	return &tripStream{conn: conn, settings: s, publisher: goose.NewPublisher(frame, timing), start: time.Now()}
}

// publish sends a frame if the state has changed or a repetition is due. It returns when the next frame is due, or
// the zero time if the guest has no trip stream.
func (t *tripStream) publish(trip bool, mode protection.Mode) time.Time {
	if t.settings.TripRef == "" {
		return time.Time{}
	}
	now, inTest := time.Since(t.start), mode == protection.InTest
	if _, started := t.publisher.Due(); !started || trip != t.trip || inTest != t.inTest {
		t.trip, t.inTest = trip, inTest
		t.publisher.Set(protection.TripDataSet(trip, inTest), now, timestamp())
	}
	if frame, due := t.publisher.Poll(now); due && mode != protection.Silent {
		// The first repetitions of a GOOSE frame are only a few milliseconds apart, and an emulated guest can be later
		// than that. So advertise a time to live of at least the longest repetition interval.
		frame.PDU.TimeAllowedToLiveMs = max(frame.PDU.TimeAllowedToLiveMs,
			uint32(t.settings.TripMaxTime.Milliseconds()))
		send(t.conn, t.settings, frame)
	}
	next, _ := t.publisher.Due()
	return t.start.Add(next)
}
