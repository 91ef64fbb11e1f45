package supervise

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"bumpless/migrate/migratorapi"
)

// maxLine is the maximum length of a line of output from a migrator, in bytes. A process that exceeds it is
// killed.
const maxLine = 1 << 20

// Migrator is a running process of `bumpless migrator ROLE`. A separate process isolates the daemon from the
// migration's memory use, garbage collection and crashes. After it has started, the process waits until Begin sends its
// configuration.
type Migrator struct {
	Cmd  *exec.Cmd
	Done chan struct{} // closed when the process has exited and its last line has been handled

	// These fields are valid once Done is closed.
	Result  *migratorapi.Result // from the last line; nil if the process exited without a result
	Garbled error               // error for the first line that could not be parsed, or nil

	role    string
	stdin   io.WriteCloser
	onEvent atomic.Pointer[func(migratorapi.Event)] // event callback; set by Begin
}

// Start starts a migrator in the role "source" or "destination". Its standard error is appended to ROLE.log in
// dir. If start is not nil, it is used to start the command, for example in another network namespace.
func Start(binary, role, dir string, start func(*exec.Cmd) error) (*Migrator, error) {
	g := &Migrator{Cmd: exec.Command(binary, "migrator", role), Done: make(chan struct{}), role: role}
	if start == nil {
		start = (*exec.Cmd).Start
	}
	if err := g.start(filepath.Join(dir, role+".log"), start); err != nil {
		return nil, fmt.Errorf("start the %s migrator: %w", role, err)
	}
	return g, nil
}

// SeedFD is the file descriptor at which a migrator finds the file of WithSeed.
const SeedFD = 3

// WithSeed returns an argument for Start that passes the file to the migrator. seed may be nil.
func WithSeed(seed *os.File) (start func(*exec.Cmd) error) {
	return func(c *exec.Cmd) error {
		if seed != nil {
			c.ExtraFiles = []*os.File{seed}
		}
		return c.Start()
	}
}

func (g *Migrator) start(log string, start func(*exec.Cmd) error) error {
	stderr, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer stderr.Close()
	g.Cmd.Stderr = stderr
	// Use a separate process group, so that Ctrl-C in a terminal reaches only the parent. The parent then ends its
	// migrators cleanly with LetGo.
	g.Cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if g.stdin, err = g.Cmd.StdinPipe(); err != nil {
		return err
	}
	stdout, err := g.Cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := start(g.Cmd); err != nil {
		return err
	}
	go g.follow(stdout)
	return nil
}

func (g *Migrator) follow(stdout io.Reader) {
	defer close(g.Done)
	lines := bufio.NewScanner(stdout)
	lines.Buffer(make([]byte, 0, 64<<10), maxLine)
	for lines.Scan() {
		if onEvent := g.onEvent.Load(); onEvent != nil { // ignore output before Begin
			g.read(lines.Bytes(), *onEvent)
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		g.Kill()
	}
	_ = g.Cmd.Wait() // the outcome is in the last line, not in the exit status
}

// read parses one line of the migrator's output and passes the event to onEvent.
func (g *Migrator) read(line []byte, onEvent func(migratorapi.Event)) {
	var e migratorapi.Event
	if err := json.Unmarshal(line, &e); err != nil {
		if g.Garbled == nil {
			g.Garbled = fmt.Errorf("a line of the %s migrator is not understood: %w", g.role, err)
		}
		return
	}
	if e.Result != nil && e.Phase == "" {
		g.Result = e.Result
	}
	onEvent(e)
}

// Prestart announces a move to the source's migrator while the destination is still being prepared, so that
// the process can begin its own preparations.
func (g *Migrator) Prestart(p migratorapi.Prestart) error { return g.hand(p) }

// Begin sends the migrator its configuration, which starts the move. onEvent is called with each event that
// the process reports afterwards, in sequence and from one goroutine. The last call returns before Done is closed.
func (g *Migrator) Begin(config any, onEvent func(migratorapi.Event)) error {
	g.onEvent.Store(&onEvent)
	return g.hand(config)
}

// hand sends a value to the migrator as a line of JSON. It kills the process if that fails.
func (g *Migrator) hand(what any) error {
	line, err := json.Marshal(what)
	if err == nil {
		_, err = g.stdin.Write(append(line, '\n'))
	}
	if err != nil {
		g.End()
		return fmt.Errorf("start the %s migrator: send its configuration: %w", g.role, err)
	}
	return nil
}

// Move turns the source of a standby into a move with the given configuration. Events still go to the callback that was
// passed to Begin, and their times count from now. The command is lost if the process has exited.
func (g *Migrator) Move(config migratorapi.SourceConfig) {
	g.send(migratorapi.Command{Command: "move", Source: &config})
}

// Send sends the migrator a command that has no argument, such as "go". The command is lost if the process has
// exited.
func (g *Migrator) Send(word string) { g.command(word, "") }

// Refuse denies the migrator's request to stop the guest.
func (g *Migrator) Refuse(reason string) { g.command("no", reason) }

// AnswerDisks answers the event migratorapi.AskingDisks. err is nil if the daemon has done its part.
func (g *Migrator) AnswerDisks(err error) {
	reason := ""
	if err != nil {
		reason = err.Error()
	}
	g.command("disks", reason)
}

func (g *Migrator) command(word, reason string) {
	g.send(migratorapi.Command{Command: word, Reason: reason})
}

func (g *Migrator) send(c migratorapi.Command) {
	if line, err := json.Marshal(c); err == nil { // a Command holds nothing that JSON cannot encode
		_, _ = g.stdin.Write(append(line, '\n')) // the caller learns of the process's exit from Done
	}
}

// LetGo closes the migrator's standard input, as the daemon's exit would. The process then aborts its move,
// unless the move is already committed. LetGo may be called more than once.
func (g *Migrator) LetGo() { _ = g.stdin.Close() }

// Alive reports whether the migrator process is still running.
func (g *Migrator) Alive() bool {
	select {
	case <-g.Done:
		return false
	default:
		return true
	}
}

// Kill kills the migrator process without waiting for it to exit.
func (g *Migrator) Kill() { _ = g.Cmd.Process.Kill() } // it may have exited already

// End kills the migrator process and waits for it to exit.
func (g *Migrator) End() {
	g.Kill()
	<-g.Done
}

// Abort asks the migrator to abort its move and waits for it to exit. It kills the process after grace or when
// ctx ends.
func (g *Migrator) Abort(ctx context.Context, grace time.Duration, reason string) {
	g.command("abort", reason) // a migrator that ignores this is killed below
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case <-g.Done:
	case <-timer.C:
	case <-ctx.Done():
	}
	g.End()
}

// CPUSeconds returns the CPU time that the migrator used. The process must have exited.
func (g *Migrator) CPUSeconds() float64 {
	return (g.Cmd.ProcessState.UserTime() + g.Cmd.ProcessState.SystemTime()).Seconds()
}
