//go:build linux

package stationbus

import (
	"context"
	"errors"
	"os"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/bridge"
	"bumpless/iec61850/ether"
	"bumpless/migrate/migratorapi"
)

// FrameListener measures the time from an incoming instance's resume to its first frame on the station bus. It
// listens at the bridge's uplink. An instance sends nothing while it waits for the move.
type FrameListener struct {
	guest  *bridge.Listener
	former *bridge.Listener     // frames from the source instance, which queue up in this socket
	report func(api.FirstFrame) // called once, after COMMIT
	// receives, at most once, the time of the move's COMMIT message, which lets the guest resume here
	committed chan time.Time
	closed    chan struct{}
}

const (
	FirstFrameTimeout = 5 * time.Second        // how long to wait for the guest's first frame after a move
	streamWindow      = 500 * time.Millisecond // how long to sample frames to learn the guest's sending period
	streamFrames      = 8                      // with fewer frames, the period is too uncertain to measure a latency
	enoughFrames      = 64                     // stop after this many frames, to leave the CPU to the guest
)

// ListenFor starts a FrameListener for an incoming instance with the given addresses, on the bridge bus. After the
// move's COMMIT message has let the guest resume, it calls report once with whether a frame arrived. If the guest sends
// often enough, it also calls measured with the first frame's delay beyond the guest's sending period, in ms. spawn
// runs the listener in a goroutine.
func ListenFor(
	spawn func(func(context.Context)), bus string, from []ether.Addr, report func(api.FirstFrame), measured func(ms int),
) (*FrameListener, error) {
	if len(from) == 0 {
		return nil, errors.New("the guest has no port to the station bus")
	}
	guest, err := bridge.Listen(bus, from, ether.Out)
	if err != nil {
		return nil, err
	}
	former, err := bridge.Listen(bus, from, ether.In)
	if err != nil {
		return nil, errors.Join(err, guest.Close())
	}
	l := &FrameListener{
		guest:     guest,
		former:    former,
		report:    report,
		committed: make(chan time.Time, 1),
		closed:    make(chan struct{}),
	}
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

// OnEvent passes an event of the destination's migrator to the listener. Only the COMMIT event, after which
// the guest resumes, has an effect. l may be nil.
func (l *FrameListener) OnEvent(event migratorapi.Event) {
	if l == nil || event.Phase != migratorapi.Committed {
		return
	}
	select {
	case l.committed <- time.Now():
	default: // duplicate COMMIT event
	}
}

// Close stops the listener if the guest was never handed over to this host (no COMMIT message). Otherwise the listener
// finishes by itself. Call Close once, when the migrator has exited.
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
		case since = <-l.committed: // the move was committed just as Close was called, so still measure
		default:
			return 0, false
		}
	case <-ctx.Done():
		return 0, false
	}
	var frames frameTimes
	for until := since.Add(FirstFrameTimeout); ctx.Err() == nil && frames.n < enoughFrames; {
		sent, err := l.guest.Receive(until)
		if err != nil {
			break // the deadline has passed, or the bridge lost its uplink
		}
		if frames.n == 0 {
			until = sent.Add(streamWindow)
			l.report(api.FirstFrame{Received: true, AfterMs: int(max(0, sent.Sub(since)).Milliseconds())})
		}
		frames.add(sent)
	}
	if frames.n == 0 && ctx.Err() == nil {
		_, err := l.former.Receive(time.Now().Add(10 * time.Millisecond))
		l.report(api.FirstFrame{
			AfterMs:    int(time.Since(since).Milliseconds()),
			IdleBefore: errors.Is(err, os.ErrDeadlineExceeded),
		})
	}
	return frames.resumeLatency(since)
}

// frameTimes records the number of a guest's frames and the times of the first and the last.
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

// resumeLatency returns the time from resumedAt to the first frame, minus the guest's sending period, because even a
// running guest pauses for one period. ok is false if there are too few frames to determine the period.
func (t *frameTimes) resumeLatency(resumedAt time.Time) (ms int, ok bool) {
	if t.n < streamFrames {
		return 0, false
	}
	period := t.last.Sub(t.first) / time.Duration(t.n-1)
	return int(max(0, t.first.Sub(resumedAt)-period).Milliseconds()), true
}
