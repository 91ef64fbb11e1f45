package move

import (
	"context"
	"testing"
	"time"
)

// The daemon's permission to stop the guest must not be used once it is too old. The host's lease could then expire
// during the stop, and a host without a lease kills its guests.
func TestExpiredGrantIsNotUsed(t *testing.T) {
	for look, want := range map[time.Duration]bool{0: true, 2 * LeaseCovers: false} {
		s := moving(&fakeGuest{}, Daemon{Disks: func(context.Context) error { time.Sleep(look); return nil }})
		s.grant.granted = time.Now()
		if stop, err := s.checkBeforeStop(within(t, 10*time.Second)); stop != want || err != nil {
			t.Errorf("after a disk check of %v: checkBeforeStop() = %v, %v; want %v", look, stop, err, want)
		}
	}
}
