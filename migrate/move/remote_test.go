package move

import (
	"context"
	"errors"
	"testing"

	"bumpless/migrate/link"
	"bumpless/migrate/send"
)

// If the link breaks right after the destination's READY message, the source must notice both. It once missed the
// failure and committed the move, although its COMMIT message could no longer arrive.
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
