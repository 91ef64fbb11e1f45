//go:build linux

package stationbus

import (
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

// These constants give the time for which a frame shows that its sender is alive.
const (
	// minFrameLife applies to Sampled Values and to GOOSE with a shorter time allowed to live. It outlasts a move's
	// usual blackout and a stall of the sender.
	minFrameLife = 500 * time.Millisecond
	// maxFrameLife limits a GOOSE frame's time allowed to live, so that one forged frame cannot block a failover.
	maxFrameLife = 20 * time.Second
	// otherFrameLife applies to all other frames, which promise no successor.
	otherFrameLife = 3 * time.Second
)

// arrival is what the frames of a guest that arrived from the station bus show about their sender. Unlike the rest of
// guestHistory it covers every frame.
type arrival struct {
	at       time.Duration // time of the newest frame, or 0
	until    time.Duration // the sender counts as alive until then
	source   ether.Addr    // sender of the frame that has set until
	periodic time.Duration // time of the newest GOOSE or Sampled Values frame, or 0
}

func (a *arrival) receive(at time.Duration, f ether.Frame) {
	life := otherFrameLife
	switch f.EtherType {
	case sv.EtherType:
		life, a.periodic = minFrameLife, at
	case goose.EtherType:
		if g, err := goose.Unmarshal(f.Payload); err == nil {
			allowed := time.Duration(g.PDU.TimeAllowedToLiveMs) * time.Millisecond
			life, a.periodic = min(max(minFrameLife, allowed), maxFrameLife), at
		}
	default:
		if at < a.until && a.periodic > 0 && at-a.periodic < maxFrameLife {
			life = minFrameLife // the guest's streams show sooner that it has stopped
		}
	}
	if at+life > a.until {
		a.source = f.Src
	}
	a.at, a.until = max(a.at, at), max(a.until, at+life)
}

// LastFrames describes the last frame from the station bus of each of the given guests that has sent one. unsure is
// true if this host began to listen too recently to have received a frame of every guest that sends. A host that cannot
// listen returns nothing.
func (p *Presence) LastFrames(guests []string) (frames map[string]agent.LastFrame, unsure bool) {
	p.lock()
	defer p.mu.Unlock()
	return p.lastFrames(clock.Now(), guests)
}

func (p *Presence) lastFrames(now time.Duration, guests []string) (frames map[string]agent.LastFrame, unsure bool) {
	if p.notListening != "" {
		return nil, false
	}
	frames = map[string]agent.LastFrame{}
	for _, g := range p.guests {
		for _, name := range guests {
			if a := g.arrival; g.name == name && a.at > 0 {
				frames[name] = agent.LastFrame{
					Source: a.source.String(),
					Age:    now - a.at,
					// Frames may be waiting in the socket, so only the time until p.processed counts as silence.
					Lasts:    a.until - a.at + max(0, now-p.processed),
					Periodic: a.periodic > p.listeningSince && a.at-a.periodic < maxFrameLife,
				}
			}
		}
	}
	return frames, len(guests) > 0 && p.processed-p.listeningSince < otherFrameLife
}
