package stationbus

import (
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/ha/replicated"
	"bumpless/iec61850/ether"
)

// play simulates a guest's frames at regular times, in ms. own selects outgoing frames from an instance on this host.
func (g *guestHistory) play(own bool, from, to, every int) {
	for at := from; at < to; at += every {
		g.receive(time.Duration(at)*time.Millisecond, own)
	}
}

func TestBlackoutIsGapMinusInterval(t *testing.T) {
	var g guestHistory
	g.play(true, 10_000, 13_000, 10)
	g.play(false, 13_200, 16_000, 10) // the guest has moved to another host
	m := g.since(11*time.Second, 16*time.Second)
	if m.GapMs != 210 || m.IntervalMs < 9.5 || m.IntervalMs > 10.5 || m.BlackoutMs == nil || *m.BlackoutMs < 199 ||
		*m.BlackoutMs > 201 || m.Instances != 1 || m.Frames != 480 {
		t.Errorf("since() = %+v; want one instance, 480 frames, a gap of 210 ms and a blackout of 200 ms", m)
	}
	if m := g.since(14*time.Second, 16*time.Second); m.GapMs != 10 {
		t.Errorf("afterwards GapMs = %v; want 10", m.GapMs)
	}
	if m := g.since(11*time.Second, 20*time.Second); m.GapMs < 4000 || m.LastFrameMs < 4000 {
		t.Errorf("during an ongoing gap, GapMs = %v, LastFrameMs = %v; want at least 4 s", m.GapMs, m.LastFrameMs)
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
	if m := g.since(0, 5*time.Second); m.BlackoutMs != nil || m.Frames != 4 {
		t.Errorf("since() = %+v; want 4 frames and no blackout", m)
	}
	g.play(true, 5_000, 60_000, 1_000)
	g.play(false, 60_100, 64_000, 1_000)
	if m := g.since(58*time.Second, 64*time.Second); m.BlackoutMs == nil || *m.BlackoutMs < 90 || *m.BlackoutMs > 110 {
		t.Errorf("with one frame per second, since() = %+v; want a blackout of 100 ms", m)
	}
	if m := (&guestHistory{}).since(0, time.Second); m.Instances != 0 || m.BlackoutMs != nil {
		t.Errorf("without any frames, since() = %+v; want no instance", m)
	}
}

func TestRequestedPauseIsNotABlackout(t *testing.T) {
	ports := []config.Port{{Network: "process", MAC: "02:00:00:00:00:01"},
		{Network: config.StationNetwork, MAC: "02:00:00:00:00:02"}}
	for requested, wantMs := range map[bool]float64{true: 10, false: 500} {
		p := NewPresence(config.NewLive(config.Site{Guests: []config.Guest{{Name: "g", Ports: ports}}}), "host-a", nil)
		p.stations()
		station := ether.Addr{2, 0, 0, 0, 0, 2}
		p.guests[station].play(true, 100, 200, 10)
		g := replicated.Guest{
			WantRunning: true,
			Owner:       "a",
			Instance:    1,
			MayRun:      map[string]uint64{"a": 1},
			Pause:       replicated.Pause{Instance: 1, On: requested},
		}
		p.FollowPauses(replicated.State{Guests: map[string]replicated.Guest{"g": g}})
		p.processed = 200 * time.Millisecond
		// a last frame that arrives after the pause request
		p.receive(ether.Frame{Src: station, Received: time.Unix(0, 0)})
		p.FollowPauses(replicated.State{})
		p.guests[station].play(true, 700, 800, 10)
		if m := p.guests[station].since(0, 800*time.Millisecond); m.GapMs != wantMs {
			t.Errorf("requested: %v: GapMs = %v; want %v", requested, m.GapMs, wantMs)
		}
	}
}
