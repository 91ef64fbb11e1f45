package relay

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"
)

func fuzzSettings(t testing.TB) *settings {
	o := Defaults()
	o.Peer, o.MemoryMiB, o.Log = "127.0.0.1", minMemoryMiB, slog.New(slog.DiscardHandler)
	s, err := o.check()
	must(t, err)
	return s
}

// FuzzSource checks that any input from a hypervisor is forwarded or causes an error, but never a panic.
func FuzzSource(f *testing.F) {
	s := newSource(1)
	f.Add(bytes.Clone(s.Bytes()))
	s.pass(openPart, 0.1)
	s.pass(openLast, 0.1)
	s.WriteString(deviceState)
	f.Add(bytes.Clone(s.Bytes()))
	f.Fuzz(func(t *testing.T, b []byte) {
		_ = newMover(fuzzSettings(t), discard{}, &entry{},
			newSwitchover(new(net.TCPConn), 0, false)).run(bytes.NewReader(b))
	})
}

// discard is a fake stream to the peer relay that accepts and drops all data at once.
type discard struct{}

func (discard) Send([]byte) error { return nil }
func (discard) CopyFrom(in io.Reader) error {
	_, err := io.Copy(io.Discard, in)
	return err
}
func (discard) Repeat(<-chan struct{})   {}
func (discard) Reset(error)              {}
func (discard) Err() error               { return nil }
func (discard) Content() int64           { return 0 }
func (discard) InFlight() int64          { return 0 }
func (discard) RoundTrip() time.Duration { return 0 }
