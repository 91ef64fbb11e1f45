package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

// Work is a request that begins an operation on the called host, and then reports as WatchOperation does. The context
// of its handler ends only if the operation is cancelled or the daemon stops. The handler may send one line with Final
// set, whose Text, Outcome and Record become the result.
//
// A dry run, a host's request and a request from within an operation begin no operation. They end with their caller.
type Work[In any] struct{ Watch[In, Progress] }

// work declares a Work. kind becomes Operation.Kind.
func work[In any](kind string, r Route) Work[In] {
	r.Operation = kind
	return Work[In]{watch[In, Progress](r)}
}

// Call sends the request once, and then continues as Follow does.
func (w Work[In]) Call(ctx context.Context, conn Conn, in In, onLine func(Progress)) error {
	f := follower{onLine: onLine}
	err := w.Watch.Call(ctx, conn, in, f.pass)
	if f.operation.ID == "" {
		return err
	}
	return f.resume(ctx, conn, err)
}

// Begin sends the request and returns the ID of its operation, without waiting for the end.
func (w Work[In]) Begin(ctx context.Context, conn Conn, in In) (id string, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err = w.Watch.Call(ctx, conn, in, func(p Progress) {
		if p.Operation != nil {
			id = p.Operation.ID
			stop()
		}
	})
	if id != "" {
		return id, nil
	}
	return "", err
}

// Follow calls onLine for each line of an operation, and returns the operation's Err. id is as in OperationRequest. If
// the connection breaks, Follow connects again, and passes no line twice. If ctx ends first, or the operation stays out
// of reach for a minute, the error is a *WatchError.
func Follow(ctx context.Context, conn Conn, id string, onLine func(Progress)) error {
	f := follower{onLine: onLine}
	err := WatchOperation.Call(ctx, conn, OperationRequest{ID: id}, f.pass)
	if _, refused := errors.AsType[*Refusal](err); f.operation.ID == "" && refused {
		return err
	} else if f.operation.ID == "" {
		return &WatchError{ID: id, Cause: cmp.Or(ctx.Err(), err, io.ErrUnexpectedEOF)}
	}
	return f.resume(ctx, conn, err)
}

// WatchError reports that a client has stopped watching an operation, which does not affect the operation. It does not
// wrap its Cause, which would be taken for the operation's result.
type WatchError struct {
	ID    string
	Cause error
}

func (e *WatchError) Error() string { return e.Text("bumpless ") }

// Text returns the message for an operator. prefix precedes the commands in it.
func (e *WatchError) Text(prefix string) string {
	text := "stopped watching; operation " + e.ID + " continues"
	if !errors.Is(e.Cause, context.Canceled) {
		text = fmt.Sprintf("the result of operation %s is unknown, and it may continue: %v", e.ID, e.Cause)
	}
	return fmt.Sprintf("%s\n`%soperation watch %s` watches it again, and `%[2]soperation cancel %[3]s` cancels it",
		text, prefix, e.ID)
}

const (
	// A follower connects again each resumeInterval, for up to resumeTimeout. That outlasts the restart of a daemon.
	resumeInterval, resumeTimeout = time.Second, time.Minute
	// maxPassedLines bounds the lines that a follower remembers.
	maxPassedLines = 1 << 14
)

// follower passes on the lines of one operation, from any number of connections.
type follower struct {
	onLine    func(Progress)
	operation Operation // as last reported
	ended     bool

	connection int                       // counts from 0
	passed     map[[sha256.Size]byte]int // the connection that has delivered each line
	previous   [sha256.Size]byte
	brokenAt   time.Time // zero while the follower is connected
}

// pass drops a line that equals the previous line, or a line of an earlier connection, apart from its time.
func (f *follower) pass(p Progress) {
	if p.Operation != nil {
		f.operation, f.ended, f.brokenAt = *p.Operation, p.Final, time.Time{}
	}
	timeless := p
	timeless.AtMs = 0
	encoded, _ := json.Marshal(timeless) // the line was decoded from JSON
	key := sha256.Sum256(encoded)
	if connection, passed := f.passed[key]; key == f.previous || passed && connection < f.connection {
		return
	}
	if f.passed == nil {
		f.passed = map[[sha256.Size]byte]int{}
	}
	if len(f.passed) < maxPassedLines && p.Bytes == p.Total {
		f.passed[key] = f.connection
	}
	f.previous = key
	f.onLine(p)
}

// resume watches the operation until it has ended. err has ended the previous connection.
func (f *follower) resume(ctx context.Context, conn Conn, err error) error {
	for !f.ended {
		if f.brokenAt.IsZero() {
			f.brokenAt = time.Now()
		}
		_, refused := errors.AsType[*Refusal](err)
		if err == nil || refused || ctx.Err() != nil || time.Since(f.brokenAt) > resumeTimeout {
			return &WatchError{ID: f.operation.ID, Cause: cmp.Or(ctx.Err(), err, io.ErrUnexpectedEOF)}
		}
		select {
		case <-ctx.Done():
		case <-time.After(resumeInterval):
			f.connection++
			err = WatchOperation.Call(ctx, conn, OperationRequest{ID: f.operation.ID}, f.pass)
		}
	}
	return f.operation.Err()
}
