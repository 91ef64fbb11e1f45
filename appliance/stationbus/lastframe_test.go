package stationbus

import (
	"testing"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

func TestLastFrameShowsForHowLongItsSenderIsAlive(t *testing.T) {
	gooseFrame := func(allowedMs uint32) ether.Frame {
		payload, err := goose.Marshal(goose.Frame{PDU: goose.PDU{GocbRef: "x", TimeAllowedToLiveMs: allowedMs}})
		if err != nil {
			t.Fatal(err)
		}
		return ether.Frame{EtherType: goose.EtherType, Payload: payload}
	}
	for _, tt := range []struct {
		name     string
		frame    ether.Frame
		lasts    time.Duration
		periodic bool
	}{
		{"slow GOOSE", gooseFrame(2000), 2 * time.Second, true},
		{"fast GOOSE", gooseFrame(4), minFrameLife, true},
		{"forged GOOSE", gooseFrame(1 << 31), maxFrameLife, true},
		{"Sampled Values", ether.Frame{EtherType: sv.EtherType}, minFrameLife, true},
		{"IP", ether.Frame{EtherType: 0x0800}, otherFrameLife, false},
		{"a frame of this host", ether.Frame{EtherType: sv.EtherType, Leaving: true}, 0, false},
	} {
		// The guest is recorded as paused, but its isolated host does not know that.
		p := &Presence{guests: map[ether.Addr]*guestHistory{{}: {name: "g", paused: true}}, offset: clockOffset()}
		p.listeningSince = clock.Now() - time.Minute
		tt.frame.Received = time.Now()
		p.receive(tt.frame)
		frames, unsure := p.lastFrames(p.processed, []string{"g"})
		if f := frames["g"]; f.Lasts != tt.lasts || f.Periodic != tt.periodic || unsure {
			t.Errorf("%s: lastFrames() = %+v, %v; want %v and periodic = %v", tt.name, f, unsure, tt.lasts, tt.periodic)
		}
	}
}

func TestNewListenerIsUnsure(t *testing.T) {
	p := &Presence{}
	p.begin()
	if _, unsure := p.lastFrames(clock.Now(), []string{"g"}); !unsure {
		t.Error("lastFrames() is sure right after the listener began")
	}
}
