package move

import (
	"bytes"
	"context"
	"errors"
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/receive"
	"bumpless/migrate/stream"
)

// waiting returns a destination that receives over the single connection c.
func waiting(c link.Conn, guest Destination, sink Sink) *destination {
	d := newDestination(migratorapi.DestinationConfig{}, guest, Daemon{Report: func(migratorapi.Event) {}})
	d.source.slots, d.sink = []slot{{conn: c}}, sink
	d.memory = receive.Receiver{Out: stream.NewWriter(io.Discard, 4096)}
	return d
}

// A source that rolls back closes its connections right after its last frame. The destination must process the frames
// and then notice the closed connection. It once missed the close and waited for the source's COMMIT message until the
// move timed out.
func TestCloseAfterLastFrameIsKept(t *testing.T) {
	for range 100 { // select picks randomly between two ready channels
		d := waiting(link.Conn{}, nil, nil)
		cut := errors.New("cut")
		d.source.control <- link.Frame{Type: link.Tail}
		d.source.control <- link.Frame{Type: link.Digest}
		d.source.failed <- cut
		ctx := within(t, time.Second)
		for _, want := range []link.Type{link.Tail, link.Digest} {
			if _, err := d.source.expect(ctx, want); err != nil {
				t.Fatalf("expect(%s) = %v; want the frame", want, err)
			}
		}
		if _, err := d.source.expect(ctx, link.Commit); !errors.Is(err, cut) {
			t.Fatalf("expect(COMMIT) = %v; want %v", err, cut)
		}
	}
}

// loadedGuest is a fake hypervisor that loads its guest instantly.
type loadedGuest struct{ Destination }

func (loadedGuest) Loaded(context.Context) error { return nil }

// If a connection closes while the destination waits for the last pages, the destination must still report the close in
// its next step.
func TestCloseAfterBarrierIsKept(t *testing.T) {
	for range 20 { // select picks randomly between two ready channels
		cut := errors.New("cut")
		d := waiting(link.Conn{}, loadedGuest{}, nil)
		d.source.control <- link.Frame{Type: link.Tail}
		d.source.control <- link.Frame{Type: link.Digest, Body: d.memory.Sum().Bytes()}
		close(d.source.all)
		d.source.failed <- cut
		ctx := within(t, time.Second)
		_, err := d.load(ctx)
		if err == nil {
			err = d.awaitCommit(ctx)
		}
		if !errors.Is(err, cut) {
			t.Fatalf("waiting for COMMIT ended with %v; want %v", err, cut)
		}
	}
}

// slowSink accepts writes but always reports unread data.
type slowSink struct{ *stream.Writer }

func (slowSink) Untaken() int64 { return 1 }

// The destination answers a PING frame only after the hypervisor has read all earlier data. While one PING waits for
// that, the next must block the connection, so that a flood of PINGs uses no memory.
func TestOnePingAtATime(t *testing.T) {
	d := waiting(link.Conn{}, nil, slowSink{stream.NewWriter(io.Discard, 16)})
	var flood bytes.Buffer
	for range 1000 {
		must(t, link.Write(&flood, link.Frame{Type: link.Ping, Body: make([]byte, 8)}))
	}
	ended := make(chan error, 1)
	go func() { ended <- d.receiveAll(link.NewReader(&flood), 0) }()
	time.Sleep(200 * time.Millisecond)
	stacks := make([]byte, 1<<20)
	stacks = stacks[:runtime.Stack(stacks, true)]
	if waiting := strings.Count(string(stacks), "move.(*destination).pongLater("); waiting != 1 {
		t.Errorf("%d goroutines wait to answer; want one", waiting)
	}
	close(d.over)
	<-ended
}

func TestDifferentDisksAreRejected(t *testing.T) {
	for _, c := range []struct{ source, destination int }{{1, 0}, {0, 1}, {2, 1}} {
		d := &destination{cfg: migratorapi.DestinationConfig{LocalDisks: c.destination}}
		err := d.sameDisks(hello{Disks: c.source})
		if err == nil || !strings.Contains(err.Error(), "configurations differ") {
			t.Errorf("sameDisks(%d), here %d = %v; want a refusal", c.source, c.destination, err)
		}
	}
}
