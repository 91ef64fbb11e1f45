//go:build !linux

package link

import (
	"errors"
	"net"
	"time"
)

// Only Linux runs migrations. On a laptop, the API's client uses this package for its certificates.

func (c Conn) Unsent() int64 { return 0 }

func (c Conn) NotSent() int64 { return 0 }

func (c Conn) RoundTrip() time.Duration { return 0 }

func (c Conn) Unanswered() int { return 0 }

func (c Conn) Transmitted() (bytes, segments int64, ok bool) { return 0, 0, false }

func (c Conn) EndAfter(time.Duration) error { return errors.ErrUnsupported }

func (c Conn) Pace(float64) error { return errors.ErrUnsupported }

func setNotSent(*net.TCPConn, int) error { return errors.ErrUnsupported }

// setLowPriority lets an upload from a laptop go ahead without the mark.
func setLowPriority(*net.TCPConn) error { return nil }
