package stationbus

import (
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/ha/replicated"
	"bumpless/iec61850/ether"
)

// play frames of a guest at those times, in ms; own: they leave this host.
func (g *heardGuest) play(own bool, from, to, every int) {
	for at := from; at < to; at += every {
		g.hear(time.Duration(at)*time.Millisecond, own)
	}
}

func TestASilenceIsTheLongestGapBeyondTheUsualOne(t *testing.T) {
	var g heardGuest
	g.play(true, 10_000, 13_000, 10)
	g.play(false, 13_200, 16_000, 10) // it has moved away
	m := g.since(11*time.Second, 16*time.Second)
	if m.GapMs != 210 || m.IntervalMs < 9.5 || m.IntervalMs > 10.5 || m.BlackoutMs == nil || *m.BlackoutMs < 199 || *m.BlackoutMs > 201 || m.Instances != 1 || m.Frames != 480 {
		t.Errorf("since() = %+v; want a gap of 210 ms in 480 frames of one copy, 200 ms beyond the usual", m)
	}
	if m := g.since(14*time.Second, 16*time.Second); m.GapMs != 10 {
		t.Errorf("afterwards GapMs = %v; want 10", m.GapMs)
	}
	if m := g.since(11*time.Second, 20*time.Second); m.GapMs < 4000 || m.LastFrameMs < 4000 {
		t.Errorf("of a guest that is silent GapMs = %v, SilentForMs = %v; want the 4 s that it lasts", m.GapMs, m.LastFrameMs)
	}
}

func TestTwoCopiesAreHeardWhenTheirFramesMix(t *testing.T) {
	var g heardGuest
	g.play(true, 1_000, 2_000, 10)
	g.play(false, 2_000, 2_050, 10)
	g.play(true, 2_050, 3_000, 10) // the first one never stopped
	if m := g.since(0, 3*time.Second); m.Instances != 2 {
		t.Errorf("Copies = %d; want 2", m.Instances)
	}
	g = heardGuest{}
	g.play(true, 1_000, 2_000, 10)
	g.play(false, 2_100, 9_000, 10)
	g.play(true, 9_100, 10_000, 10) // it came back
	if m := g.since(0, 10*time.Second); m.Instances != 1 {
		t.Errorf("of a guest that moved there and back Copies = %d; want 1", m.Instances)
	}
}

func TestAGuestThatSendsSeldomSaysNothingBySilence(t *testing.T) {
	var g heardGuest
	g.play(true, 1_000, 5_000, 1_000)
	if m := g.since(0, 5*time.Second); m.BlackoutMs != nil || m.Frames != 4 {
		t.Errorf("since() = %+v; want 4 frames and no silence", m)
	}
	g.play(true, 5_000, 60_000, 1_000)
	g.play(false, 60_100, 64_000, 1_000)
	if m := g.since(58*time.Second, 64*time.Second); m.BlackoutMs == nil || *m.BlackoutMs < 90 || *m.BlackoutMs > 110 {
		t.Errorf("of a guest that sends each second since() = %+v; want a silence of 100 ms, by what is known of it", m)
	}
	if m := (&heardGuest{}).since(0, time.Second); m.Instances != 0 || m.BlackoutMs != nil {
		t.Errorf("of an unheard guest since() = %+v; want no copy", m)
	}
}

func TestAnOrderedPauseIsNoSilence(t *testing.T) {
	ports := []config.Port{{Network: "process", MAC: "02:00:00:00:00:01"}, {Network: config.StationNetwork, MAC: "02:00:00:00:00:02"}}
	for ordered, wantMs := range map[bool]float64{true: 10, false: 500} {
		p := NewPresence(config.NewLive(config.Site{Guests: []config.Guest{{Name: "g", Ports: ports}}}), "host-a", nil)
		p.stations()
		station := ether.Addr{2, 0, 0, 0, 0, 2}
		p.guests[station].play(true, 100, 200, 10)
		g := replicated.Guest{WantRunning: true, Owner: "a", Instance: 1, MayRun: map[string]uint64{"a": 1}, Pause: replicated.Pause{Instance: 1, On: ordered}}
		p.FollowPauses(replicated.State{Guests: map[string]replicated.Guest{"g": g}})
		p.heard = 200 * time.Millisecond
		p.hear(ether.Frame{Src: station, Received: time.Unix(0, 0)}) // its last one, behind the order
		p.FollowPauses(replicated.State{})
		p.guests[station].play(true, 700, 800, 10)
		if m := p.guests[station].since(0, 800*time.Millisecond); m.GapMs != wantMs {
			t.Errorf("ordered: %v: GapMs = %v; want %v", ordered, m.GapMs, wantMs)
		}
	}
}
