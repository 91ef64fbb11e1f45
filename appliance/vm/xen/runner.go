package xen

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"bumpless/appliance/vm"
	"bumpless/migrate/xen"
)

// Program of Xen that this package runs.
const Program = "xl"

// Runner keeps the copies of one Xen host.
type Runner struct {
	vm.Store
	Binary string // Program, or where it is
	// isWriting tells of block devices whether writes are on their way to them; nil: xen.Writing.
	isWriting func(devices []string) (bool, error)

	mu       sync.Mutex
	starting map[string]*start // by domain
	speed    speed
}

// start of a domain that is being made.
type start struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// listWait bounds a look at the domains. It takes some 10 ms on a server.
const listWait = 20 * time.Second

// xl runs one of its commands, and ends it when this process ends.
func (r *Runner) xl(ctx context.Context, args ...string) (string, error) {
	c := exec.CommandContext(ctx, r.Binary, args...)
	var out, said xen.Output
	c.Stdout, c.Stderr, c.WaitDelay = &out, &said, xen.OutputWait
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // the signal comes when this thread ends
	defer runtime.UnlockOSThread()
	if err := c.Run(); err != nil {
		text := strings.TrimSpace(said.String())
		return out.String(), fmt.Errorf("xl %s: %w: %s", args[0], errors.Join(ctx.Err(), err), text[max(0, len(text)-500):])
	}
	return out.String(), nil
}

func (r *Runner) domains(ctx context.Context) ([]domain, error) {
	list, err := r.list(ctx)
	if errors.Is(err, errNameless) { // it may have ended while xl looked at it
		list, err = r.list(ctx)
	}
	return list, err
}

func (r *Runner) list(ctx context.Context) ([]domain, error) {
	began := time.Now()
	text, err := r.xl(ctx, "list")
	if err != nil {
		return nil, err
	}
	r.speed.listed(time.Since(began))
	return parseList(text)
}
