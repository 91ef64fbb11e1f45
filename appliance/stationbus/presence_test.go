package stationbus

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
)

// play simulates a guest's frames at regular times, in ms. own selects outgoing frames from an instance on this host.
func (g *guestHistory) play(own bool, from, to, every int) {
	for at := from; at < to; at += every {
		g.receive(time.Duration(at)*time.Millisecond, own)
	}
}

// since returns the measurement of a guest that publishes GOOSE, on a host whose wall clock equals clock.Now.
func (g *guestHistory) since(from, to time.Duration) evidence.Measurement {
	g.publishes = true
	return g.measure(from, to, to, 0)
}

func TestBlackoutIsGapMinusInterval(t *testing.T) {
	var g guestHistory
	g.play(true, 10_000, 13_000, 10)
	g.play(false, 13_200, 16_000, 10) // the guest has moved to another host
	m := g.since(11*time.Second, 16*time.Second)
	if m.GapMs != 210 || m.IntervalMs < 9.5 || m.IntervalMs > 10.5 || m.MinBlackoutMs == nil || *m.MinBlackoutMs < 199 ||
		*m.MinBlackoutMs > 201 || m.Instances != 1 || m.Frames != 480 {
		t.Errorf("since() = %+v; want one instance, 480 frames, a gap of 210 ms and a blackout of 200 ms", m)
	}
	if m := g.since(14*time.Second, 16*time.Second); m.GapMs != 10 {
		t.Errorf("afterwards GapMs = %v; want 10", m.GapMs)
	}
	if m.GapFromUs != 12_990_000 || m.GapToUs != 13_200_000 || m.FromUs != 11_000_000 || m.ToUs != 16_000_000 {
		t.Errorf("since() = %+v; want a gap from 12.99 s to 13.2 s in the period from 11 s to 16 s", m)
	}
	if m := g.since(11*time.Second, 20*time.Second); !m.Ongoing || m.GapMs != 4010 || m.MinBlackoutMs != nil {
		t.Errorf("while the guest is silent, since() = %+v; want an ongoing gap of 4010 ms and no blackout", m)
	}
}

func TestGapAfterThePeriodDoesNotCount(t *testing.T) {
	g := guestHistory{publishes: true}
	g.play(true, 10_000, 13_000, 10)
	g.play(false, 13_200, 15_000, 10)
	g.play(false, 20_000, 21_000, 10) // the guest was restarted, and then stopped
	for to, wantMs := range map[time.Duration]float64{13_100: 210, 14_000: 210, 16_000: 5010} {
		if m := g.measure(11*time.Second, to*time.Millisecond, time.Minute, 0); m.GapMs != wantMs || m.Ongoing {
			t.Errorf("measure() up to %d ms = %+v; want a gap of %v ms that has ended", to, m, wantMs)
		}
	}
}

// The estimate of a guest's usual interval between frames must not shrink because several slow streams send together,
// or because a GOOSE event causes a burst.
func TestSlowStreamsHaveNoBlackout(t *testing.T) {
	var g guestHistory
	for at := 1_000; at < 30_000; at += 1_000 {
		g.play(true, at, at+3, 1)
		if at%10_000 == 0 {
			g.play(true, at+4, at+100, 4)
		}
	}
	if m := g.since(20*time.Second, 30*time.Second); m.MinBlackoutMs == nil || *m.MinBlackoutMs != 0 {
		t.Errorf("since() = %+v; want a blackout of 0 ms", m)
	}
}

// bus feeds frames of the guest g to the Presence of a host that has listened from second 1.
type bus struct {
	*Presence
	t *testing.T
}

func newBus(t *testing.T, streams ...config.Stream) bus {
	g := config.Guest{
		Name:    "g",
		Ports:   []config.Port{{Network: config.StationNetwork, MAC: "02:00:00:00:00:02"}},
		Streams: streams,
	}
	p := NewPresence(config.NewLive(config.Site{Guests: []config.Guest{g}}), "host-a", nil)
	p.stations()
	p.notListening = ""
	p.interrupt(time.Second, "it began to listen too late")
	return bus{p, t}
}

// send sends a frame every 100 ms between two times in ms: GOOSE of the control block ref, or IPv6 if ref is "".
func (b bus) send(ref string, from, to int) {
	f := ether.Frame{Src: ether.Addr{2, 0, 0, 0, 0, 2}, EtherType: 0x86dd, Leaving: true}
	if ref != "" {
		var err error
		f.EtherType = goose.EtherType
		if f.Payload, err = goose.Marshal(goose.Frame{PDU: goose.PDU{GocbRef: ref, StNum: 1}}); err != nil {
			b.t.Fatal(err)
		}
	}
	for at := from; at < to; at += 100 {
		f.Received = time.UnixMilli(int64(at))
		b.receive(f)
	}
}

func (b bus) measure(from, to time.Duration) evidence.Measurement {
	b.idle(to)
	return b.between(from, to, to, []string{"g"})[0]
}

func TestOnlyTheGuestsOwnStreamsEndABlackout(t *testing.T) {
	named := []config.Stream{{GOOSE: "trip"}, {GOOSE: "relay", OfPartner: true}}
	for name, c := range map[string]struct {
		streams []config.Stream
		noise   []string
	}{
		"named streams":    {named, []string{"", "other", "relay"}},
		"no named streams": {nil, []string{""}},
	} {
		b := newBus(t, c.streams...)
		b.send("trip", 2_000, 10_100)
		for i, ref := range c.noise {
			b.send(ref, 11_000+2_000*i, 13_000+2_000*i)
		}
		if m := b.measure(10*time.Second, 17*time.Second); !m.Ongoing || m.SentWithin(6*time.Second) {
			t.Errorf("%s: while the guest boots, the measurement is %+v; want an ongoing gap", name, m)
		}
		b.send("trip", 30_000, 32_000)
		if m := b.measure(10*time.Second, 32*time.Second); m.MinBlackoutMs == nil || *m.MinBlackoutMs != 19_900 {
			t.Errorf("%s: the measurement is %+v; want a blackout of 19900 ms", name, m)
		}
	}
}

func TestHostReportsWhyItCannotMeasure(t *testing.T) {
	for want, play := range map[string]func(b bus){
		"":                        func(b bus) { b.send("", 2_000, 20_000) },
		"does not send regularly": func(b bus) { b.send("", 2_000, 4_000); b.send("", 15_000, 16_000) },
		"no frame of the guest":   func(b bus) { b.send("trip", 12_000, 20_000) },
		"does not listen":         func(b bus) { b.send("trip", 2_000, 20_000); b.end(nil) },
		"missed 7 frames": func(b bus) {
			b.send("trip", 2_000, 11_000)
			b.offset = clockOffset()
			b.checkComplete(7)
		},
		"clock was set": func(b bus) { b.send("trip", 2_000, 20_000); b.checkComplete(0) },
	} {
		b := newBus(t)
		play(b)
		m := b.measure(10*time.Second, 20*time.Second)
		if !strings.Contains(m.Problem, want) || m.Measurable() != (want == "") {
			t.Errorf("the measurement is %+v; want the problem %q", m, want)
		}
	}
}

func TestMixedFramesMeanTwoInstances(t *testing.T) {
	var g guestHistory
	g.play(true, 1_000, 2_000, 10)
	g.play(false, 2_000, 2_050, 10)
	g.play(true, 2_050, 3_000, 10) // the first instance never stopped
	if m := g.since(0, 3*time.Second); m.Instances != 2 {
		t.Errorf("Instances = %d; want 2", m.Instances)
	}
	g = guestHistory{}
	g.play(true, 1_000, 2_000, 10)
	g.play(false, 2_100, 9_000, 10)
	g.play(true, 9_100, 10_000, 10) // the guest has moved back
	if m := g.since(0, 10*time.Second); m.Instances != 1 {
		t.Errorf("after a move away and back, Instances = %d; want 1", m.Instances)
	}
}

func TestBlackoutNeedsEnoughFrames(t *testing.T) {
	var g guestHistory
	g.play(true, 1_000, 5_000, 1_000)
	if m := g.since(time.Second, 5*time.Second); m.MinBlackoutMs != nil || m.Frames != 4 {
		t.Errorf("since() = %+v; want 4 frames and no blackout", m)
	}
	g.play(true, 5_000, 60_000, 1_000)
	g.play(false, 60_100, 64_000, 1_000)
	if m := g.since(58*time.Second, 64*time.Second); m.MinBlackoutMs == nil || *m.MinBlackoutMs < 90 || *m.MinBlackoutMs > 110 {
		t.Errorf("with one frame per second, since() = %+v; want a blackout of 100 ms", m)
	}
	if m := (&guestHistory{}).since(0, time.Second); m.Instances != 0 || m.MinBlackoutMs != nil {
		t.Errorf("without any frames, since() = %+v; want no instance", m)
	}
}
