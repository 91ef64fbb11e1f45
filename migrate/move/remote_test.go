package move

import (
	"context"
	"errors"
	"testing"

	"bumpless/migrate/link"
	"bumpless/migrate/send"
)

// READY and a link failure can be pending at the same time, and the source must process both. When it lost the failure,
// it sent a COMMIT that could not arrive.
func TestBreakAfterReadyIsKept(t *testing.T) {
	for range 100 { // select picks randomly between two ready channels
		r := remote{Sender: send.New(nil, new(link.Meter), false), frames: make(chan link.Frame, 16),
			broken: make(chan error, 1)}
		cut := errors.New("cut")
		r.frames <- link.Frame{Type: link.Ready}
		r.broken <- cut
		if _, err := r.expect(context.Background(), link.Ready); err != nil {
			t.Fatalf("expect(READY) = %v; want the frame", err)
		}
		if err := r.pendingError(); !errors.Is(err, cut) {
			t.Fatalf("pendingError() = %v before COMMIT; want %v", err, cut)
		}
	}
}
