package move

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"bumpless/migrate/link"
)

// lifetime is the destination's time limit. The limit does not run while the source is a standby. The destination then
// ends if the source falls silent.
type lifetime struct {
	limit time.Duration
	timer *time.Timer // ends the move

	mu      sync.Mutex
	resting bool
	began   time.Time // start of the move
	before  int64     // bytes that had crossed the link by then
}

// rest suspends the time limit.
func (l *lifetime) rest() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.resting = true
	l.timer.Stop()
}

func (l *lifetime) rests() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.resting
}

// begin starts the time limit and the move's counters afresh.
func (l *lifetime) begin(traffic int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.resting, l.began, l.before = false, time.Now(), traffic
	l.timer.Reset(l.limit)
}

// since returns the time and the traffic since the move began.
func (l *lifetime) since(traffic int64) (time.Duration, int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.began), traffic - l.before
}

// wake handles the MOVE frame, with which the source of a standby begins the move.
func (d *destination) wake() error {
	if !d.life.rests() {
		return errors.New("received a MOVE frame, but the source is not a standby")
	}
	d.life.begin(d.source.traffic())
	return nil
}

// watchSilence fails a standby whose source has stopped sending, within twice silenceTimeout. TCP's keepalive would not
// reveal a frozen process.
func (d *destination) watchSilence() {
	for received, limit := int64(-1), prepareTimeout; d.life.rests(); {
		now := d.source.meter.Received.Load()
		if now == received {
			d.source.failed <- link.Broken(fmt.Errorf("the source has sent nothing for %s", limit))
			return
		}
		received = now
		if ended, _ := d.allocation.Wait(0); !ended { // watchAllocation reports the error
			received = -1 // this host does not read while a page waits for its memory
		}
		started := d.started
		if closed(started) { // the source sends PINGs once its migration has begun
			started, limit = nil, silenceTimeout
		}
		select {
		case <-d.over:
			return
		case <-started:
			received = -1
		case <-time.After(limit):
		}
	}
}
