package stationbus

import (
	"testing"
	"time"

	"bumpless/appliance/config"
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
		p := listeningFor(config.Guest{Name: "g", MAC: "02:00:00:00:00:01"})
		tt.frame.Src, tt.frame.Received = ether.Addr{2, 0, 0, 0, 0, 1}, time.Now()
		p.receive(tt.frame)
		frames, unsure := p.lastFrames(p.processed, []string{"g"})
		if f := frames["g"]; f.Lasts != tt.lasts || f.Periodic != tt.periodic || unsure {
			t.Errorf("%s: lastFrames() = %+v, %v; want %v and periodic = %v", tt.name, f, unsure, tt.lasts, tt.periodic)
		}
	}
}

// listeningFor returns a Presence that has listened for a minute.
func listeningFor(guests ...config.Guest) *Presence {
	p := NewPresence(config.NewLive(config.Site{Guests: guests}), "host-a", nil)
	p.stations()
	p.begin()
	p.listeningSince -= time.Minute
	return p
}

func TestEveryAddressOfAGuestShowsThatItRuns(t *testing.T) {
	g := config.Guest{Name: "g", MAC: "02:00:00:00:00:01", SourceMACs: []string{"02:00:00:00:00:03"},
		Ports: []config.Port{{Network: config.StationNetwork, MAC: "02:00:00:00:00:02"}}}
	for _, address := range g.Addresses() {
		p := listeningFor(g)
		for i := range 2 * minAlternations {
			p.receive(ether.Frame{Src: address, Leaving: i%2 == 0, Received: time.Now()})
		}
		if frames, _ := p.LastFrames([]string{"g"}); frames["g"].Lasts == 0 || frames["g"].Source != address.String() {
			t.Errorf("LastFrames() = %+v; want a frame from %s", frames, address)
		}
		if _, twice := p.runTwice()["g"]; !twice {
			t.Errorf("frames from %s leave and arrive, but the guest does not count as running twice", address)
		}
	}
}

// A router outside the site sends from the virtual address that the guest lists.
func TestAnotherDeviceAtAListedAddressIsNoSecondInstance(t *testing.T) {
	g := config.Guest{Name: "g", MAC: "02:00:00:00:00:01", SourceMACs: []string{"00:00:5e:00:01:01"}}
	p := listeningFor(g)
	for i := range 4 * minAlternations {
		p.receive(ether.Frame{Src: g.Addresses()[i%2], Leaving: i%2 == 0, Received: time.Now()})
	}
	if twice, m := p.runTwice(), p.Since(time.Second, 0, []string{"g"}); len(twice) > 0 || m[0].Instances > 1 {
		t.Errorf("runTwice() = %v, Since() = %+v; want one instance", twice, m)
	}
}

func TestNewListenerIsUnsure(t *testing.T) {
	p := &Presence{}
	p.begin()
	if _, unsure := p.lastFrames(clock.Now(), []string{"g"}); !unsure {
		t.Error("lastFrames() is sure right after the listener began")
	}
}
