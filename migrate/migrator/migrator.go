// Package migrator implements the migration process, `bumpless migrator ROLE`. The process connects one side of a move
// (package move) to the guest's hypervisor and communicates with the daemon that started it.
package migrator

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"bumpless/migrate/memory"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/move"
	"bumpless/migrate/timeout"
	"bumpless/migrate/xen"
)

// maxLine is the maximum length of a line on standard input, in bytes.
const maxLine = 1 << 20

// Main runs the migrator in the role "source" or "destination" and returns its exit status, which is 0 if the
// guest was moved.
//
// The first line of in is the configuration; a source may get a migratorapi.Prestart before it. Each further line is a
// migratorapi.Command. Each line of out is a migratorapi.Event, and the last one contains the Result. The end of in
// means that the supervising daemon has exited, and aborts a move that is not committed yet.
//
// The role xen-pipe is started by xl, and in and out are then xl's pipes (see package xen).
func Main(role string, in io.Reader, out io.Writer) int {
	if role == xen.PipeRole {
		return xenPipe(in, out)
	}
	lines := bufio.NewScanner(in)
	lines.Buffer(make([]byte, 0, 64<<10), maxLine)
	// If the daemon has exited, standard output is a broken pipe. Unless SIGPIPE is ignored, Go terminates a program
	// that writes to it (see os/signal), and this process could then not resume a guest that it has stopped.
	signal.Ignore(syscall.SIGPIPE)
	slackTimers(timerSlack)
	limitGarbage()
	p := newProcess(out)
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	config, scanner := configuration(role, lines)
	if config == nil {
		return p.end(migratorapi.Result{Outcome: migratorapi.Failed, Reason: "no configuration on standard input"})
	}
	go p.listen(lines, cancel)
	result, err := p.run(ctx, role, config, scanner)
	if err != nil {
		result = migratorapi.Result{Outcome: migratorapi.Failed, Reason: err.Error()}
	}
	return p.end(result)
}

// run decodes the configuration and runs the source or destination side of the move.
func (p *process) run(
	ctx context.Context, role string, config []byte, scanner *memory.Scanner,
) (migratorapi.Result, error) {
	daemon := move.Daemon{Report: p.report, Disks: p.askDisks, Runs: p.runs, Move: p.move, GoOn: p.on}
	switch role {
	case "source":
		var c migratorapi.SourceConfig
		if err := decode(config, &c); err != nil {
			return migratorapi.Result{}, err
		}
		if c.AskToStop {
			p.mustAsk.Store(true)
		}
		daemon.AllowStop = p.ask
		return move.RunSource(ctx, c, sourceOf(c), scanner, daemon)
	case "destination":
		var c migratorapi.DestinationConfig
		if err := decode(config, &c); err != nil {
			return migratorapi.Result{}, err
		}
		if c.SeedFD > syscall.Stderr {
			daemon.Seed = os.NewFile(uintptr(c.SeedFD), "seed")
		}
		return move.RunDestination(ctx, c, destinationOf(c), daemon)
	}
	return migratorapi.Result{}, fmt.Errorf("migrator %q: want source or destination", role)
}

// configuration reads the configuration line, and returns nil if there is none. If a migratorapi.Prestart precedes that
// line, it also starts a scanner of the guest's memory. An error from the scanner is ignored here and reported later,
// when the move needs the memory.
func configuration(role string, lines *bufio.Scanner) (config []byte, scanner *memory.Scanner) {
	if !lines.Scan() {
		return nil, nil
	}
	var p migratorapi.Prestart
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
		return fmt.Errorf("read the migrator's configuration: %w", err)
	}
	return nil
}

// lineBacklog is the maximum number of events that the daemon has not read yet. Further progress events are dropped.
// Reporting must never block, because the guest may be stopped at that moment.
const lineBacklog = 1024

// lastLineTimeout is how long the migrator waits for the daemon to read the move's result.
const lastLineTimeout = 5 * time.Second

type process struct {
	lines   chan migratorapi.Event
	last    chan migratorapi.Event
	written chan struct{} // closed when the last line was written
	answers chan migratorapi.Command
	disks   chan migratorapi.Command // the answer to migratorapi.AskingDisks
	on      chan struct{}            // continues a move that a test has paused
	runs    chan struct{}            // signals that the guest runs at the destination
	move    chan move.Order          // the command that turns a standby into a move
	mustAsk atomic.Bool              // the configuration or the command "move" has set AskToStop
	asked   atomic.Bool              // the process is waiting for permission to stop the guest
}

func newProcess(out io.Writer) *process {
	p := &process{
		lines:   make(chan migratorapi.Event, lineBacklog),
		last:    make(chan migratorapi.Event, 1),
		written: make(chan struct{}),
		answers: make(chan migratorapi.Command, 1),
		disks:   make(chan migratorapi.Command, 1),
		on:      make(chan struct{}, 1),
		move:    make(chan move.Order, 1),
		runs:    make(chan struct{}, 1),
	}
	go p.write(json.NewEncoder(out))
	return p
}

// write sends the events to the daemon. It ignores write errors, so that they do not interrupt the move.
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

func (p *process) report(e migratorapi.Event) {
	if e.Phase == migratorapi.AskingStop {
		p.asked.Store(true)
	}
	select {
	case p.lines <- e:
	default:
	}
}

func (p *process) end(r migratorapi.Result) int {
	p.last <- migratorapi.Event{Result: &r}
	timer := time.NewTimer(lastLineTimeout)
	defer timer.Stop()
	select {
	case <-p.written:
	case <-timer.C:
	}
	if r.Outcome == migratorapi.Moved {
		return 0
	}
	return 1
}

func (p *process) listen(lines *bufio.Scanner, cancel context.CancelCauseFunc) {
	for lines.Scan() {
		var c migratorapi.Command
		if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
			continue
		}
		if c.Command == "abort" {
			cancel(errors.New("aborted by the daemon: " + c.Reason))
			continue
		}
		if c.Command == "move" {
			p.order(c.Source, cancel)
			continue
		}
		if c.Command == "disks" {
			select {
			case p.disks <- c:
			default: // the previous answer was never read, so the move has ended
			}
			continue
		}
		if to, ok := map[string]chan struct{}{"on": p.on, "runs": p.runs}[c.Command]; ok {
			select {
			case to <- struct{}{}:
			default: // a signal is already pending
			}
			continue
		}
		if p.asked.Swap(false) { // ignore a permission to stop the guest that was not asked for
			select {
			case p.answers <- c:
			default: // the previous answer was never read, so the move has ended
			}
		}
	}
	cancel(errors.New("the daemon is gone"))
}

// order passes the command "move" on to a standby.
func (p *process) order(config *migratorapi.SourceConfig, cancel context.CancelCauseFunc) {
	if config == nil {
		cancel(errors.New(`the command "move" has no configuration`))
		return
	}
	if config.AskToStop {
		p.mustAsk.Store(true)
	}
	select {
	case p.move <- move.Order{Config: *config, At: time.Now()}:
	default: // only the first command counts
	}
}

// ask waits for the daemon's answer to the request to stop the guest. It returns nil if the guest may be stopped.
func (p *process) ask(ctx context.Context) error {
	if !p.mustAsk.Load() {
		return nil
	}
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

// askDisks asks the daemon for its part in handing over the local disks, and waits for the answer. After an error it
// must not be called again, because a late answer would be taken for the next one.
func (p *process) askDisks(ctx context.Context) error {
	p.report(migratorapi.Event{Phase: migratorapi.AskingDisks})
	select {
	case c := <-p.disks:
		if c.Reason != "" {
			return errors.New(c.Reason)
		}
		return nil
	case <-ctx.Done():
		return timeout.Error(ctx, "the daemon had not answered")
	}
}
