package rpc

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"bumpless/appliance/api"
)

// logged is a log buffer that is safe for concurrent use.
type logged struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logged) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

// take returns the lines since the last take.
func (l *logged) take() (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lines = strings.FieldsFunc(l.text.String(), func(r rune) bool { return r == '\n' })
	l.text.Reset()
	return lines
}

func TestUserNameOfRoot(t *testing.T) {
	if got := userName(0); got != "root" {
		t.Errorf("userName(0) = %q; want root", got)
	}
}

func TestRefusalIsLoggedOnce(t *testing.T) {
	s, ctx := newSite(t), context.Background()
	var console logged
	port := s.fake.mux(slog.New(slog.NewTextHandler(&console,
		nil))).As(api.Caller{Name: "console@host-a", Role: api.Operator})
	for _, c := range []struct {
		what string
		log  *logged
		do   func() error
		want []string
	}{
		{"a move that the backend refuses, over TLS", &s.log, func() error {
			_, err := api.Move.Call(ctx, s.client("operator"), api.MoveRequest{Guest: "none"})
			return err
		}, []string{"request refused", "endpoint=guest/move", "caller=operator", "role=OPERATOR", "no guest none"}},
		{"a role without permission", &s.log, func() error {
			_, err := api.Drain.Call(ctx, s.client("viewer"), api.HostRequest{Host: "host-a"})
			return err
		}, []string{"request refused", "endpoint=host/drain", "caller=viewer", "role=VIEWER"}},
		{"a move that fails", &s.log, func() error {
			_, err := api.Move.Call(ctx, s.client("operator"), api.MoveRequest{Guest: "broken"})
			return err
		}, []string{"request failed", "caller=operator", "the disk is full"}},
		{"a watch that is refused", &s.log, func() error {
			return api.WatchOperation.Call(ctx, s.client("operator"), api.OperationRequest{ID: "none at once"},
				func(api.Progress) {})
		}, []string{"request refused", "endpoint=operation/watch", "caller=operator"}},
		{"a move that the backend refuses, at the serial port", &console, func() error {
			_, err := api.Move.Call(ctx, port, api.MoveRequest{Guest: "none"})
			return err
		},
			[]string{"request refused", "endpoint=guest/move", "caller=console@host-a", "role=OPERATOR",
				"no guest none"}},
	} {
		c.log.take()
		if err := c.do(); err == nil {
			t.Errorf("%s: no error; want it refused", c.what)
		}
		lines := c.log.take()
		for _, want := range c.want {
			if len(lines) != 1 || !strings.Contains(lines[0], want) {
				t.Errorf("%s: logged %q; want one line with %q", c.what, lines, want)
			}
		}
	}
}
