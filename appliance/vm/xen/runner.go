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

// Program is the name of Xen's management tool, which this package runs.
const Program = "xl"

// Runner manages the instances of one Xen host. It implements vm.Hypervisor.
type Runner struct {
	vm.Store
	Binary string // name or path of xl
	// Outside is true if the Runner is used by a process other than the daemon. Such a process cannot know which
	// domains the daemon is starting.
	Outside bool
	// isWriting reports whether block devices have writes in flight. If it is nil, xen.Writing is used.
	isWriting func(devices []string) (bool, error)

	mu       sync.Mutex
	starting map[string]*start // by domain
	speed    speed
}

// start tracks a domain that is being created, so that Kill can cancel the start and wait for it.
type start struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// listTimeout is the timeout for listing the domains, which takes about 10 ms on a server.
const listTimeout = 20 * time.Second

// xl runs an xl command and returns its output. The command is killed if this process exits.
func (r *Runner) xl(ctx context.Context, args ...string) (string, error) {
	c := exec.CommandContext(ctx, r.Binary, args...)
	var out, stderr xen.Output
	c.Stdout, c.Stderr, c.WaitDelay = &out, &stderr, xen.OutputWait
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // Pdeathsig fires when the starting thread exits
	defer runtime.UnlockOSThread()
	if err := c.Run(); err != nil {
		text := strings.TrimSpace(stderr.String())
		return out.String(), fmt.Errorf("xl %s: %w: %s", args[0], errors.Join(ctx.Err(), err),
			text[max(0, len(text)-500):])
	}
	return out.String(), nil
}

func (r *Runner) domains(ctx context.Context) ([]domain, error) {
	list, err := r.list(ctx)
	if errors.Is(err, errNameless) { // the domain may have ended while xl was listing it, so retry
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
