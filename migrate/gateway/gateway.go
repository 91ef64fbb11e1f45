// Package gateway is the gateway process, `bumpless gateway ROLE`: it connects one side of a
// move (package move) to the guest's QEMU, and speaks with
// the daemon that has started it.
package gateway

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/memory"
	"bumpless/migrate/move"
	"bumpless/migrate/xen"
)

// maxLine bounds a line on standard input.
const maxLine = 1 << 20

// Main runs a gateway: source or destination. The first line of in is its
// configuration, before which a source may get a gatewayapi.Prestart; gatewayapi.Commands follow.
// Every line of out is a gatewayapi.Event; the last one bears the Result. The end of in is
// "abort": a gateway must not outlive the daemon that answers for it, until it has committed.
// The exit status is 0 for Moved.
//
// The role xen-pipe is xl's: in and out are its pipes (package xen).
func Main(role string, in io.Reader, out io.Writer) int {
	if role == xen.PipeRole {
		return xenPipe(in, out)
	}
	lines := bufio.NewScanner(in)
	lines.Buffer(make([]byte, 0, 64<<10), maxLine)
	// The daemon may be gone when a line is written: its pipe is broken then,
	// and Go ends a program that writes to a broken standard output unless the
	// signal is ignored (os/signal). A guest that is stopped would stay so.
	signal.Ignore(syscall.SIGPIPE)
	slackTimers(timerSlack)
	p := newProcess(out)
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	config, scanner := configuration(role, lines)
	if config == nil {
		return p.end(gatewayapi.Result{Outcome: gatewayapi.Failed, Reason: "no configuration on standard input"})
	}
	go p.listen(lines, cancel)
	result, err := p.run(ctx, role, config, scanner)
	if err != nil {
		result = gatewayapi.Result{Outcome: gatewayapi.Failed, Reason: err.Error()}
	}
	return p.end(result)
}

// run the role with its configuration.
func (p *process) run(ctx context.Context, role string, config []byte, scanner *memory.Scanner) (gatewayapi.Result, error) {
	daemon := move.Daemon{Report: p.report, Runs: p.runs, GoOn: p.on}
	switch role {
	case "source":
		var c gatewayapi.SourceConfig
		if err := decode(config, &c); err != nil {
			return gatewayapi.Result{}, err
		}
		if c.AskToStop {
			daemon.AllowStop = p.ask
		}
		return move.RunSource(ctx, c, sourceOf(c), scanner, daemon)
	case "destination":
		var c gatewayapi.DestinationConfig
		if err := decode(config, &c); err != nil {
			return gatewayapi.Result{}, err
		}
		return move.RunDestination(ctx, c, destinationOf(c), daemon)
	}
	return gatewayapi.Result{}, fmt.Errorf("gateway %q: want source or destination", role)
}

// configuration is the line with it, nil if none comes; and a scanner of the guest's memory
// where the line before was a gatewayapi.Prestart. That the memory cannot be read is told when
// the move needs it.
func configuration(role string, lines *bufio.Scanner) (config []byte, scanner *memory.Scanner) {
	if !lines.Scan() {
		return nil, nil
	}
	var p gatewayapi.Prestart
	if role == "source" && json.Unmarshal(lines.Bytes(), &p) == nil && p.PID > 0 {
		scanner, _ = memory.StartScanner(p.PID)
		if !lines.Scan() {
			return nil, nil
		}
	}
	return append([]byte(nil), lines.Bytes()...), scanner
}

func decode(line []byte, into any) error {
	if err := json.Unmarshal(line, into); err != nil {
		return fmt.Errorf("read the gateway's configuration: %w", err)
	}
	return nil
}

// lineBacklog bounds the lines that the daemon has not read: progress that
// does not fit is dropped. A guest may be stopped when a line is written, so
// that no line may wait for its reader.
const lineBacklog = 1024

// lastLineWait is for the daemon to read the result.
const lastLineWait = 5 * time.Second

type process struct {
	lines   chan gatewayapi.Event
	last    chan gatewayapi.Event
	written chan struct{} // closed when the last line was written
	answers chan gatewayapi.Command
	on      chan struct{} // ends a pause, for tests
	runs    chan struct{} // the guest runs at the destination
	asked   atomic.Bool   // an answer is waited for
}

func newProcess(out io.Writer) *process {
	p := &process{lines: make(chan gatewayapi.Event, lineBacklog), last: make(chan gatewayapi.Event, 1), written: make(chan struct{}), answers: make(chan gatewayapi.Command, 1), on: make(chan struct{}, 1), runs: make(chan struct{}, 1)}
	go p.write(json.NewEncoder(out))
	return p
}

// write writes the lines; a reader that went away does not stop a move.
func (p *process) write(out *json.Encoder) {
	defer close(p.written)
	for {
		select {
		case e := <-p.lines:
			_ = out.Encode(e)
		case e := <-p.last:
			for len(p.lines) > 0 {
				_ = out.Encode(<-p.lines)
			}
			_ = out.Encode(e)
			return
		}
	}
}

func (p *process) report(e gatewayapi.Event) {
	if e.Phase == gatewayapi.AskingStop {
		p.asked.Store(true)
	}
	select {
	case p.lines <- e:
	default:
	}
}

func (p *process) end(r gatewayapi.Result) int {
	p.last <- gatewayapi.Event{Result: &r}
	timer := time.NewTimer(lastLineWait)
	defer timer.Stop()
	select {
	case <-p.written:
	case <-timer.C:
	}
	if r.Outcome == gatewayapi.Moved {
		return 0
	}
	return 1
}

func (p *process) listen(lines *bufio.Scanner, cancel context.CancelCauseFunc) {
	for lines.Scan() {
		var c gatewayapi.Command
		if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
			continue
		}
		if c.Command == "abort" {
			cancel(errors.New("aborted by the daemon: " + c.Reason))
			continue
		}
		if to, ok := map[string]chan struct{}{"on": p.on, "runs": p.runs}[c.Command]; ok {
			select {
			case to <- struct{}{}:
			default: // once is enough
			}
			continue
		}
		if p.asked.Swap(false) { // an early "go" must not count later
			select {
			case p.answers <- c:
			default: // the last one was not taken: the move is over
			}
		}
	}
	cancel(errors.New("the daemon is gone"))
}

// ask waits for the daemon's answer to the phase about-to-stop.
func (p *process) ask(ctx context.Context) error {
	select {
	case c := <-p.answers:
		if c.Command == "go" {
			return nil
		}
		return errors.New(c.Reason)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
