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

	"bumpless/migrate/disks"
	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/link"
	"bumpless/migrate/receive"
	"bumpless/migrate/stream"
)

// waiting is a destination that takes in what is sent over one connection.
func waiting(c link.Conn, guest Destination, sink Sink) *destination {
	d := newDestination(gatewayapi.DestinationConfig{}, guest, Daemon{Report: func(gatewayapi.Event) {}})
	d.source.slots, d.exports, d.sink = []slot{{conn: c}}, &disks.Exports{}, sink
	d.memory = receive.Receiver{Out: stream.NewWriter(io.Discard, 4096)}
	return d
}

// A source that rolls back cuts its connections right behind what it sent. What
// it sent counts, and so does the cut: a destination that forgot it waited for
// COMMIT until the move's time was over.
func TestACutBehindTheLastFrameIsNotForgotten(t *testing.T) {
	for range 100 { // a select of two that are ready picks either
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

// loadedGuest is a hypervisor that has loaded its guest at once.
type loadedGuest struct{ Destination }

func (loadedGuest) Loaded(context.Context) error { return nil }

// The same where it is seen while the destination looks whether all has arrived.
func TestACutBehindTheLastBarrierIsNotForgotten(t *testing.T) {
	for range 20 { // a select of two that are ready picks either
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
			t.Fatalf("the destination waits for COMMIT, and ends because of %v; want %v", err, cut)
		}
	}
}

// slowSink takes what is written, and is never through with it.
type slowSink struct{ *stream.Writer }

func (slowSink) Untaken() int64 { return 1 }

// A PING waits for the hypervisor beside its connection; a second one waits for the first.
func TestADestinationAnswersOnePINGAtATimeOfAConnection(t *testing.T) {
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

func TestHostsWithDifferentDisksAreToldSo(t *testing.T) {
	for _, c := range []struct{ source, destination []string }{{[]string{"d0"}, nil}, {nil, []string{"d0"}}, {[]string{"d0", "d1"}, []string{"d0"}}} {
		d := &destination{cfg: gatewayapi.DestinationConfig{LocalDisks: c.destination}}
		err := d.sameDisks(hello{Disks: len(c.source)})
		if err == nil || !strings.Contains(err.Error(), "configurations differ") {
			t.Errorf("sameDisks(%d), here %d = %v; want a refusal", len(c.source), len(c.destination), err)
		}
	}
}
