// Package child runs code that handles untrusted input in an unprivileged process, so that a crash, a hang or a flood
// in that code costs the daemon nothing.
//
// A child is this program, started again with the arguments "child NAME". The daemon calls Start, and package main
// passes those arguments to Main. A child:
//
//   - has its own user ID, no groups and no capabilities, and cannot gain privileges;
//   - gets no environment and no files except a connection to the daemon and Options.Files;
//   - runs Go code on one CPU at a time, at a lower priority and with limited memory, and is the first victim if the
//     host runs out of memory;
//   - cannot start processes, or use the kernel's interfaces for debugging, mounts and namespaces;
//   - ends with the daemon.
//
// It shares the host's network and can read world-readable files. The daemon must treat what it reads from a child as
// untrusted, and must bound its size and the wait for it.
package child

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/background"
)

// Options describe a child.
type Options struct {
	// Name selects the Program that the child runs.
	Name string
	// Instance distinguishes children with the same Name. Each has its own user ID, and cannot signal the others.
	Instance string
	// Files are passed to the child, for example a socket that listens on a privileged port.
	Files []*os.File
	// Root keeps the daemon's user. It is only for a child whose program the operator has reserved for root.
	Root bool
}

// Process is a running child, and the connection to it.
type Process struct {
	net.Conn
	pid  int
	done chan struct{}
	err  error // why the child has ended; valid once done is closed

	mu     sync.Mutex
	reaped bool // pid may belong to another process
}

const (
	// maxOutput is the number of bytes that are read from a child's standard error. Later writes fail.
	maxOutput = 1024
	// outputDelay is how long the output of a child that has ended may take to arrive.
	outputDelay = 100 * time.Millisecond
)

// Start starts a child. If CanChangeUser reports false, the child keeps the daemon's user ID.
func Start(o Options) (*Process, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("start the %s process: %w", o.Name, err)
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), o.Name), os.NewFile(uintptr(pair[1]), "daemon")
	defer ours.Close()
	defer theirs.Close()
	p := &Process{done: make(chan struct{})}
	if p.Conn, err = net.FileConn(ours); err != nil {
		return nil, fmt.Errorf("start the %s process: %w", o.Name, err)
	}
	cmd := &exec.Cmd{
		Path:        "/proc/self/exe", // stays valid when an update replaces the file
		Args:        []string{os.Args[0], command, o.Name, fmt.Sprint(len(o.Files))},
		Env:         []string{"GOMAXPROCS=1", fmt.Sprint("GOMEMLIMIT=", maxDataBytes/4), "PATH=" + os.Getenv("PATH")},
		Dir:         "/",
		ExtraFiles:  append([]*os.File{theirs}, o.Files...),
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	}
	if id := uint32(User(Service, o.Name+"/"+o.Instance)); !o.Root && CanChangeUser() {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: id, Gid: id}
	}
	started := make(chan error)
	go p.run(cmd, started)
	if err := <-started; err != nil {
		p.Conn.Close()
		return nil, fmt.Errorf("start the %s process: %w", o.Name, err)
	}
	return p, nil
}

// run starts the child and waits until it ends.
func (p *Process) run(cmd *exec.Cmd, started chan<- error) {
	// The kernel sends Pdeathsig when the starting thread exits, so the thread must live as long as the child.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	output, stderr, err := os.Pipe()
	if err != nil {
		started <- err
		return
	}
	cmd.Stderr = stderr
	err = cmd.Start()
	stderr.Close()
	if err != nil {
		output.Close()
		started <- err
		return
	}
	p.pid = cmd.Process.Pid
	// The child has inherited the daemon's privileged values. The call fails only if it has already ended.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", p.pid), []byte("1000"), 0)
	background.Lower(p.pid)
	started <- nil

	text := make(chan []byte, 1)
	go func() {
		defer output.Close()
		b, _ := io.ReadAll(io.LimitReader(output, maxOutput)) // after an error, the part that was read is enough
		text <- b
	}()
	// Leave the child unreaped for now, so that the ID of its process group cannot be reused.
	for errors.Is(unix.Waitid(unix.P_PID, p.pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
	}
	p.kill(true)
	_ = cmd.Wait()                                          // ProcessState has the result
	_ = output.SetReadDeadline(time.Now().Add(outputDelay)) // fails if the output is already read
	first, _, _ := strings.Cut(string(<-text), "\n")
	if p.err = errors.New(cmd.ProcessState.String()); first != "" {
		p.err = fmt.Errorf("%w: %.200q", p.err, first)
	}
	close(p.done)
}

// kill kills the child and the processes that it has started. last is true if the child is about to be reaped.
func (p *Process) kill(last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.reaped {
		// The calls fail only if there is no such process. A child can leave its group, so it gets its own signal.
		_, _ = unix.Kill(-p.pid, unix.SIGKILL), unix.Kill(p.pid, unix.SIGKILL)
	}
	p.reaped = p.reaped || last
}

// PID returns the child's process ID.
func (p *Process) PID() int { return p.pid }

// Done returns a channel that is closed when the child has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Close kills the child and closes the connection. It returns why the child has ended, with the first line of its
// standard error. It waits at most a second for that.
func (p *Process) Close() error {
	p.kill(false)
	p.Conn.Close()
	select {
	case <-p.done:
		return p.err
	case <-time.After(time.Second):
		return errors.New("the process does not exit")
	}
}
