package stationbus

import (
	"context"
	"errors"
	"os"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/bridge"
	"bumpless/iec61850/ether"
	"bumpless/migrate/gatewayapi"
)

// FrameListener measures the time from a copy's resume to its first frame on the station bus.
// It listens behind the bridge. A copy that waits sends nothing.
type FrameListener struct {
	guest     *bridge.Listener
	former    *bridge.Listener     // the copy at the source: its first frames wait in the socket
	tell      func(api.FirstFrame) // once, after COMMIT
	committed chan time.Time       // one
	closed    chan struct{}
}

const (
	FirstFrameWait = 5 * time.Second        // from COMMIT
	streamWindow   = 500 * time.Millisecond // in which the guest shows how often it sends
	streamFrames   = 8                      // in it, at least: who sends seldom says nothing by being silent
	enoughFrames   = 64                     // the guest needs the CPU more
)

// ListenFor a copy that is coming, by its MAC address, behind the bridge to the station
// bus. tell says once whether it is heard; measured how many ms longer than its own
// period it was silent, where it sends often enough to tell. spawn runs the listener in a goroutine.
func ListenFor(spawn func(func(context.Context)), bus, mac string, tell func(api.FirstFrame), measured func(ms int)) (*FrameListener, error) {
	address, err := ether.ParseAddr(mac)
	if err != nil {
		return nil, err
	}
	guest, err := bridge.Listen(bus, address, ether.Out)
	if err != nil {
		return nil, err
	}
	former, err := bridge.Listen(bus, address, ether.In)
	if err != nil {
		return nil, errors.Join(err, guest.Close())
	}
	l := &FrameListener{guest: guest, former: former, tell: tell, committed: make(chan time.Time, 1), closed: make(chan struct{})}
	spawn(func(ctx context.Context) {
		defer context.AfterFunc(ctx, func() { guest.Close() })()
		defer guest.Close()
		defer former.Close()
		if ms, ok := l.listen(ctx); ok {
			measured(ms)
		}
	})
	return l, nil
}

// Saw one of the destination's gateway's events.
func (l *FrameListener) Saw(event gatewayapi.Event) {
	if l == nil || event.Phase != gatewayapi.Committed {
		return
	}
	select {
	case l.committed <- time.Now():
	default: // said twice
	}
}

// Close ends, once, a listener that waits for COMMIT: the gateway has ended. One that has heard of
// it ends by itself.
func (l *FrameListener) Close() {
	if l != nil {
		close(l.closed)
	}
}

func (l *FrameListener) listen(ctx context.Context) (ms int, ok bool) {
	var since time.Time
	select {
	case since = <-l.committed:
	case <-l.closed:
		select {
		case since = <-l.committed: // both, at once
		default:
			return 0, false
		}
	case <-ctx.Done():
		return 0, false
	}
	var frames frameTimes
	for until := since.Add(FirstFrameWait); ctx.Err() == nil && frames.n < enoughFrames; {
		sent, err := l.guest.Receive(until)
		if err != nil {
			break // the time is over, or the bridge lost its uplink
		}
		if frames.n == 0 {
			until = sent.Add(streamWindow)
			l.tell(api.FirstFrame{Received: true, AfterMs: int(max(0, sent.Sub(since)).Milliseconds())})
		}
		frames.add(sent)
	}
	if frames.n == 0 && ctx.Err() == nil {
		_, err := l.former.Receive(time.Now().Add(10 * time.Millisecond))
		l.tell(api.FirstFrame{AfterMs: int(time.Since(since).Milliseconds()), IdleBefore: errors.Is(err, os.ErrDeadlineExceeded)})
	}
	return frames.resumeLatency(since)
}

// frameTimes of a guest that has begun to send.
type frameTimes struct {
	first, last time.Time
	n           int
}

func (t *frameTimes) add(at time.Time) {
	if t.n == 0 {
		t.first = at
	}
	t.last = at
	t.n++
}

// resumeLatency is the silence from since to the first frame, less the period of what was sent
// behind it: a guest that runs may be silent for that long. One that sends seldom does
// not tell.
func (t *frameTimes) resumeLatency(since time.Time) (ms int, ok bool) {
	if t.n < streamFrames {
		return 0, false
	}
	period := t.last.Sub(t.first) / time.Duration(t.n-1)
	return int(max(0, t.first.Sub(since)-period).Milliseconds()), true
}
