package move

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/migrate/bandwidth"
	"bumpless/migrate/digest"
	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/link"
	"bumpless/migrate/send"
	"bumpless/migrate/timeout"
)

// remote is the destination's gateway, as its source sees it.
type remote struct {
	*send.Sender // nil until it is connected
	meter        link.Meter
	rate         bandwidth.Rate
	content      bandwidth.Rate // of pages, before they are made shorter
	pace         *bandwidth.Pacer
	hasher       *digest.Hasher // under the move's key

	// What the destination said in its HELLO: the slots that it keeps of each connection, the
	// last kind of page that it knows, and whether it answers PING.
	slots int
	kinds link.Kind
	pings bool

	frames chan link.Frame // what it says
	early  *link.Frame     // READY, when it came before the end of DRAIN
	broken chan error      // why the move cannot go on; the first one counts
}

const (
	// deadPoll is how often the connections are looked at for a dead LAN.
	deadPoll = 200 * time.Millisecond
	// sampleWindow is how long the link's rate is measured for.
	sampleWindow = 100 * time.Millisecond
)

// listen reads what the destination says.
func (r *remote) listen(from *link.Reader) {
	for {
		f, err := from.Read()
		if err != nil {
			r.fail(link.Broken(fmt.Errorf("the link to the destination broke: %w", err)))
			return
		}
		if f.Type == link.Pong && r.pings {
			if err := r.Pong(f.Body, time.Now()); err != nil {
				r.fail(fmt.Errorf("the destination sent %w", err))
				return
			}
			continue
		}
		f.Body = append([]byte(nil), f.Body...)
		select {
		case r.frames <- f:
		default:
			r.fail(errors.New("the destination sent more frames than the protocol has"))
			return
		}
	}
}

// fail reports why the move cannot go on; the first one counts.
func (r *remote) fail(err error) {
	select {
	case r.broken <- err:
	default:
	}
}

// expect waits for one kind of frame.
func (r *remote) expect(ctx context.Context, want link.Type) (link.Frame, error) {
	if f := r.early; f != nil {
		r.early = nil
		return *f, check(*f, want)
	}
	select {
	case f := <-r.frames:
		return f, check(f, want)
	case err := <-r.broken:
		// What came before the link broke still counts, and so will the break.
		select {
		case f := <-r.frames:
			r.fail(err)
			return f, check(f, want)
		default:
		}
		return link.Frame{}, err
	case <-ctx.Done():
		return link.Frame{}, timeout.Error(ctx, "waiting for "+want.String())
	}
}

func check(f link.Frame, want link.Type) error {
	if f.Type != want {
		return unexpected(f)
	}
	return nil
}

// unexpected says what a frame means that was not waited for.
func unexpected(f link.Frame) error {
	if f.Type != link.Abort {
		return fmt.Errorf("the destination sent an unexpected %s frame", f.Type)
	}
	err := fmt.Errorf("the destination gave up: %s", f.Body)
	switch f.Count {
	case link.LinkBroke:
		return link.Broken(err)
	case link.Refusal:
		return gatewayapi.Refuse(err)
	}
	return err
}

// pendingError tells, without waiting, whether the destination has given up or the link has
// broken.
func (r *remote) pendingError() error {
	select {
	case f := <-r.frames:
		return unexpected(f)
	case err := <-r.Failure():
		return r.linkError(err)
	case err := <-r.broken:
		return r.linkError(err)
	default:
		return nil
	}
}

// linkError is why a link broke: the destination's last frame if there is one, since it says
// more than a connection that was reset.
func (r *remote) linkError(err error) error {
	select {
	case f := <-r.frames:
		return unexpected(f)
	default:
		return err
	}
}

// rootCause is the link's or the destination's error if there is one: err is only its
// consequence then.
func (r *remote) rootCause(err error) error {
	if first := r.pendingError(); first != nil {
		return first
	}
	return err
}

// watchLANs ends a move one of whose LANs is dead, until the guest is to be stopped: the
// move would wait for it, and could go over the other one.
func (r *remote) watchLANs(stop <-chan struct{}) {
	ticker := time.NewTicker(deadPoll)
	defer ticker.Stop()
	for {
		select {
		case <-stop:
			return
		case <-ticker.C:
		}
		if dead := r.DeadLAN(); dead.IsValid() {
			r.fail(link.Broken(fmt.Errorf("the connection to %s does not get through, another one does: look at that LAN", dead)))
			return
		}
	}
}

// measureRate of the link until stop; saturated tells whether it was.
func (r *remote) measureRate(ctx context.Context, stop <-chan struct{}, saturated func() bool) {
	ticker := time.NewTicker(sampleWindow)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-stop:
			return
		case <-ticker.C:
			now := time.Now() // the ticker's own time can be long past
			busy := saturated()
			r.rate.Sample(now, r.meter.Sent.Load()-r.Unsent(), busy)
			r.content.Sample(now, r.ContentSent(), busy)
		}
	}
}

// bytesPerS is what memory can count on: what was measured, but no more than it may use now.
func (r *remote) bytesPerS() float64 {
	measured := r.rate.BytesPerS()
	if limit, _, ok := r.pace.Limit(); ok {
		return min(measured, limit)
	}
	return measured
}

// responds waits until the destination has acknowledged what was sent over each connection
// that has had more time-outs than are allowed. Of two LANs one may be dead, and the other
// one has carried nearly all: the drain would wait for the dead one with the guest stopped,
// and end in a roll-back.
func (r *remote) responds(ctx context.Context, wait time.Duration, allowed int) error {
	end := time.Now().Add(wait)
	err := timeout.Poll(ctx, stallPoll, "the link was not answering", func() (bool, error) {
		stalled := r.Stalled(allowed)
		if stalled != "" && time.Now().After(end) {
			return false, link.Broken(fmt.Errorf("the connection to %s does not get through: look at that LAN", stalled))
		}
		return stalled == "", nil
	})
	if err != nil {
		return r.linkError(err)
	}
	return nil
}

// stallPoll is how often stalled connections are looked at before the guest is stopped.
const stallPoll = 10 * time.Millisecond
