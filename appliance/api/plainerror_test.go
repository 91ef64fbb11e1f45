package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"syscall"
	"testing"
)

func TestErrorText(t *testing.T) {
	dial := func(err error) error {
		return &net.OpError{Op: "dial", Net: "tcp", Addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 2), Port: 7}, Err: err}
	}
	for want, err := range map[string]error{
		"ask host-b: no answer in time":         fmt.Errorf("ask host-b: %w", context.DeadlineExceeded),
		"disk.img: the data ended early":        fmt.Errorf("disk.img: %w", io.ErrUnexpectedEOF),
		"interrupted":                           &url.Error{Op: "Post", URL: "https://b/", Err: context.Canceled},
		"10.0.0.2:7: connection refused":        dial(os.NewSyscallError("connect", syscall.ECONNREFUSED)),
		"refused: no leader: no answer in time": Refusef("no-leader", "no leader: %v", context.DeadlineExceeded),

		"10.0.0.2:7: no answer in time; the connection was closed": ConnectionError(
			errors.Join(dial(os.ErrDeadlineExceeded), io.EOF)),
		"no answer in time": ConnectionError(errors.Join(context.DeadlineExceeded, os.ErrDeadlineExceeded)),
	} {
		if got := ErrorText(err); got != want {
			t.Errorf("ErrorText(%q) = %q; want %q", err, got, want)
		}
	}
	if err := ConnectionError(io.EOF); !errors.Is(err, io.EOF) {
		t.Errorf("ConnectionError(io.EOF) = %v; want it to wrap io.EOF", err)
	}
}
