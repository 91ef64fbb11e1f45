package move

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"bumpless/migrate/bandwidth"
	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/send"
	"bumpless/migrate/timeout"
)

// remote is the source's connection to the migrator on the destination host, with its measured rates.
type remote struct {
	*send.Sender // nil until it is connected
	meter        link.Meter
	rate         bandwidth.Rate
	content      bandwidth.Rate // rate of page bytes before compression and deltas
	pace         *bandwidth.Pacer
	hasher       *digest.Hasher // hashes pages for the memory digest, with a key chosen for this move

	// The destination announced these values in its HELLO message: the number of pages that it caches per connection,
	// the highest page encoding that it supports, and whether it answers PING frames.
	slots int
	kinds link.Kind
	pings bool
	// resumeLatencyMs is the destination's hello.ResumeLatencyMs.
	resumeLatencyMs int

	seeded  bool                       // see hello.Seeded
	seeding atomic.Pointer[send.Table] // takes the destination's SEED frames

	allocating  atomic.Bool               // the destination is still allocating the guest's memory
	allocatedAt atomic.Pointer[time.Time] // when it last reported progress with that

	frames chan link.Frame // frames received from the destination
	early  *link.Frame     // the destination's READY frame, if it arrived before the last write returned
	broken chan error      // the first error that ends the move
}

const (
	// deadPoll is the interval for checking the connections for a dead LAN.
	deadPoll = 200 * time.Millisecond
	// sampleWindow is the length of one measurement of the link's rate.
	sampleWindow = 100 * time.Millisecond
)

// listen reads the destination's frames until the link breaks.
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
		if r.allocationFrame(f) {
			continue
		}
		if table := r.seeding.Load(); f.Type == link.Seed && table != nil {
			if err := table.Seed(f.Body); err != nil {
				r.fail(fmt.Errorf("the destination sent %w", err))
				return
			}
			continue
		}
		f.Body = append([]byte(nil), f.Body...)
		select {
		case r.frames <- f:
		default:
			r.fail(errors.New("the destination sent more frames than the protocol allows"))
			return
		}
	}
}

// traffic returns the bytes that have crossed the link in both directions.
func (r *remote) traffic() int64 { return r.meter.Sent.Load() + r.meter.Received.Load() }

// fail records an error that ends the move. Only the first error is kept.
func (r *remote) fail(err error) {
	select {
	case r.broken <- err:
	default:
	}
}

// expect waits for the destination's next frame and checks that it has the type want.
func (r *remote) expect(ctx context.Context, want link.Type) (link.Frame, error) {
	if f := r.early; f != nil {
		r.early = nil
		return *f, check(*f, want)
	}
	select {
	case f := <-r.frames:
		return f, check(f, want)
	case err := <-r.broken:
		// Deliver a frame that arrived before the link broke, and requeue the error for the next call.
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

// unexpected returns the error for an ABORT frame or any other frame that the source did not expect.
func unexpected(f link.Frame) error {
	if f.Type != link.Abort {
		return fmt.Errorf("the destination sent an unexpected %s frame", f.Type)
	}
	err := fmt.Errorf("the destination gave up: %s", f.Body)
	switch f.Count {
	case link.LinkBroke:
		return link.Broken(err)
	case link.Refusal:
		return migratorapi.Refuse(err)
	}
	return err
}

// pendingError returns an error if the destination has aborted or the link has broken. It does not block.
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

// linkError returns the reason for a broken link. It prefers the destination's last frame to err, because that frame
// is more informative than a connection reset.
func (r *remote) linkError(err error) error {
	select {
	case f := <-r.frames:
		return unexpected(f)
	default:
		return err
	}
}

// rootCause returns the error of a broken link or of a destination that has aborted, because such a failure also makes
// other steps fail with err. If neither has happened, it returns err.
func (r *remote) rootCause(err error) error {
	if first := r.pendingError(); first != nil {
		return first
	}
	return err
}

// watchLANs fails the move if one of its LANs is dead, so that the move can be retried on the other LAN instead of
// waiting. It runs until stop is closed, which happens when the guest is being stopped.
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
			r.fail(link.Broken(fmt.Errorf(
				"the connection to %s does not get through while another one does; check that LAN", dead)))
			return
		}
	}
}

// measureRate measures the network link's throughput at regular intervals until stop is closed. saturated must report
// whether there was enough data to keep the link busy during the last interval.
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
			now := time.Now() // the ticker's timestamp is stale if this goroutine was delayed
			busy := saturated()
			r.rate.Sample(now, r.meter.Sent.Load()-r.Unsent(), busy)
			r.content.Sample(now, r.ContentSent(), busy)
		}
	}
}

// bytesPerS returns the bandwidth available for sending memory: the measured throughput, capped by the current rate
// limit.
func (r *remote) bytesPerS() float64 {
	measured := r.rate.BytesPerS()
	if limit, _, ok := r.pace.Limit(); ok {
		return min(measured, limit)
	}
	return measured
}

// responds waits until every connection to the destination is delivering data, which means that it has had at most
// allowed consecutive TCP retransmission timeouts. It is called before the guest is stopped, because one of two LANs
// can be dead unnoticed while the other carries nearly all pages. The move would then stop the guest, wait in vain for
// the dead LAN, and roll back.
func (r *remote) responds(ctx context.Context, wait time.Duration, allowed int) error {
	end := time.Now().Add(wait)
	err := timeout.Poll(ctx, stallPoll, "the link was not answering", func() (bool, error) {
		stalled := r.Stalled(allowed)
		if stalled != "" && time.Now().After(end) {
			return false, link.Broken(fmt.Errorf("the connection to %s does not get through; check that LAN", stalled))
		}
		return stalled == "", nil
	})
	if err != nil {
		return r.linkError(err)
	}
	return nil
}

// stallPoll is the interval for checking stalled connections before the guest is stopped.
const stallPoll = 10 * time.Millisecond
