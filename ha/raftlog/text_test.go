package raftlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestRaftsLazyFormatsAreLoggedAsText(t *testing.T) {
	var b bytes.Buffer
	newLogger(slog.New(slog.NewTextHandler(&b, nil))).Info("initial configuration", "index", 0, "servers",
		hclog.Fmt("%+v", []int{1, 2}))
	if want := `servers="[1 2]"`; !strings.Contains(b.String(), want) {
		t.Errorf("logged %q, want %s", b.String(), want)
	}
}

func TestReplyReasonIsOneLine(t *testing.T) {
	dial := func(e error) error { return &net.OpError{Op: "dial", Net: "tcp", Err: e} }
	for want, err := range map[string]error{
		"connection refused": errors.Join(dial(syscall.ECONNREFUSED), dial(syscall.EHOSTUNREACH)),
		"no answer in time":  fmt.Errorf("ask: %w", context.DeadlineExceeded),
		"first; second":      errors.Join(errors.New("first"), errors.New("second")),
	} {
		if got := (reply{err: err}).reason(); got != want {
			t.Errorf("%v: %q, want %q", err, got, want)
		}
	}
}
