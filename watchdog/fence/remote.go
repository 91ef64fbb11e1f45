package fence

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"time"
)

// Launcher starts a process that runs Serve, and returns the connection to it. Closing the connection must kill the
// process. Close may return why the process has ended.
type Launcher func() (net.Conn, error)

// Remote is a Device and a Board whose driver runs in another process. It starts the process on demand, and replaces a
// process that has crashed, hangs or breaks the protocol. The call that meets such a fault fails, and proves nothing.
type Remote struct {
	config Config
	launch Launcher
	calls  atomic.Uint64
	mu     ctxMutex
	// The fields below are guarded by mu.
	conn     net.Conn // nil while there is no process
	replies  *bufio.Scanner
	requests uint64
	failedAt time.Time // when the last process failed
	failure  error
}

const (
	// callTimeout limits a call whose context has no deadline.
	callTimeout = time.Minute
	// closeTimeout limits a logout.
	closeTimeout = 1500 * time.Millisecond
	// replyTime is reserved for the reply, so that the caller learns why a device failed.
	replyTime = 100 * time.Millisecond
	// hangTime is how long after a call's deadline the process is killed. A new process has a new session, which delays
	// fencing by settleTime, so a process that is merely short of CPU time must survive.
	hangTime = 5 * time.Second
	// restartDelay is the minimum time between the failure of a process and the start of the next.
	restartDelay = time.Second
	// lingerTime is how long a process outlives Close. It keeps its list of sensors for the next poll.
	lingerTime = 90 * time.Second
	// maxText is the length limit of a text from the driver process, in bytes.
	maxText = 1000
)

// OpenRemote is like Open, but the driver runs in a process that launch starts.
func OpenRemote(c Config, launch Launcher) (*Remote, error) {
	if _, err := Open(c); err != nil { // only validates c
		return nil, err
	}
	return &Remote{config: c, launch: launch, mu: newCtxMutex()}, nil
}

// Power implements Device.
func (d *Remote) Power(ctx context.Context) (Power, error) {
	r, err := d.call(ctx, opPower)
	if err == nil && r.Power != On && r.Power != Off {
		err = fmt.Errorf("the driver process reports the power state %.20q", r.Power)
	}
	if err != nil {
		return Unknown, err
	}
	return r.Power, nil
}

// SwitchOff implements Device.
func (d *Remote) SwitchOff(ctx context.Context) error {
	_, err := d.call(ctx, opSwitchOff)
	return err
}

// SwitchOn implements Device.
func (d *Remote) SwitchOn(ctx context.Context) error {
	_, err := d.call(ctx, opSwitchOn)
	return err
}

// Identity implements Device.
func (d *Remote) Identity(ctx context.Context) (Identity, error) {
	r, err := d.call(ctx, opIdentity)
	return NewIdentity(r.Identity.UUID, r.Identity.Serial), err
}

// Sensors implements Board.
func (d *Remote) Sensors(ctx context.Context) ([]Sensor, error) {
	r, err := d.call(ctx, opSensors)
	if len(r.Sensors) > maxRecords {
		return nil, fmt.Errorf("the BMC reports more than %d sensors", maxRecords)
	}
	for i, s := range r.Sensors {
		r.Sensors[i] = Sensor{Name: cleanText(s.Name), Kind: cleanText(s.Kind), State: cleanText(s.State),
			Severity: min(max(s.Severity, SeverityFine), SeverityNonRecoverable)}
	}
	return r.Sensors, err
}

// Close implements Device. The process ends after lingerTime, unless the device is used again.
func (d *Remote) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_, _ = d.call(ctx, opClose) // a BMC ends an idle session by itself
	calls := d.calls.Load()
	time.AfterFunc(lingerTime, func() { d.endIfUnused(calls) })
}

// endIfUnused ends the process if the number of calls is still the same.
func (d *Remote) endIfUnused(calls uint64) {
	d.mu <- struct{}{}
	defer d.mu.unlock()
	if d.conn != nil && d.calls.Load() == calls {
		d.conn.Close()
		d.conn = nil
	}
}

// call executes an operation in the driver process. If ctx ends first, call returns, and the wait for the reply
// continues in the background.
func (d *Remote) call(ctx context.Context, op operation) (reply, error) {
	d.calls.Add(1)
	if err := d.mu.lock(ctx); err != nil {
		return reply{}, fmt.Errorf("the driver process is busy with an earlier request: %w", err)
	}
	var answer reply
	done := make(chan error, 1)
	go func() {
		defer d.mu.unlock()
		var err error
		answer, err = d.exchange(ctx, op)
		done <- err
	}()
	select {
	case <-ctx.Done():
		return reply{}, fmt.Errorf("the driver process does not reply: %w", ctx.Err())
	case err := <-done:
		if err != nil {
			return reply{}, err
		}
		return answer, nil
	}
}

// exchange sends one request and returns its reply. It must be called with d.mu held.
func (d *Remote) exchange(ctx context.Context, op operation) (reply, error) {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(callTimeout)
	}
	if op == opClose && d.conn == nil {
		return reply{}, nil
	}
	d.requests++
	left := time.Until(deadline)
	r := request{ID: d.requests, Op: op, Config: d.config, Deadline: monotonic() + left - min(replyTime, left/4)}
	r.Files = d.config.readFiles()

	if err := ctx.Err(); err != nil {
		return reply{}, err
	}
	// A process that has ended since the last call has not seen the request, so a new process may execute it.
	if d.conn != nil && d.send(r, deadline) != nil {
		d.conn.Close()
		d.conn = nil
	}
	if d.conn == nil {
		if err := d.start(); err != nil {
			return reply{}, err
		}
		if err := d.send(r, deadline); err != nil {
			return reply{}, d.fail(err)
		}
	}
	answer, err := d.receive()
	switch {
	case err != nil:
		return reply{}, d.fail(err)
	case answer.Error != "":
		return reply{}, errors.New(cleanText(answer.Error))
	}
	return answer, nil
}

func (d *Remote) start() error {
	if time.Since(d.failedAt) < restartDelay {
		return d.failure
	}
	conn, err := d.launch()
	if err != nil {
		d.failedAt, d.failure = time.Now(), err
		return err
	}
	d.conn, d.replies = conn, messages(conn)
	return nil
}

func (d *Remote) send(r request, deadline time.Time) error {
	if err := d.conn.SetDeadline(deadline.Add(hangTime)); err != nil {
		return err
	}
	return json.NewEncoder(d.conn).Encode(r)
}

// receive reads the reply to the latest request.
func (d *Remote) receive() (r reply, err error) {
	if !d.replies.Scan() {
		return r, cmp.Or(d.replies.Err(), io.EOF)
	}
	if err := json.Unmarshal(d.replies.Bytes(), &r); err != nil {
		return r, fmt.Errorf("invalid reply: %w", err)
	}
	if r.ID != d.requests {
		return r, fmt.Errorf("it replied to request %d instead of %d", r.ID, d.requests)
	}
	return r, nil
}

// fail ends the process because of cause, and returns the error for the caller.
func (d *Remote) fail(cause error) error {
	text := cleanText(errors.Join(cause, d.conn.Close()).Error())
	d.conn, d.failedAt, d.failure = nil, time.Now(), errors.New("the driver process failed and is restarted: "+text)
	return d.failure
}

// cleanText returns a text from the driver process as one printable line of limited length.
func cleanText(text string) string {
	return printable(strings.ReplaceAll(text[:min(len(text), maxText)], "\n", "; "))
}
