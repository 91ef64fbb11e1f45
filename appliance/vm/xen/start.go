package xen

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"bumpless/appliance/vm"
)

// configFile is the name of the domain's xl configuration in the instance's directory.
const configFile = "xl.cfg"

// cleanupTimeout is the timeout for destroying a domain after a failed start.
const cleanupTimeout = 30 * time.Second

// Start creates an instance and returns when it is running. If it returns an error, any remaining domain has never
// run and never will. For an incoming instance, Start creates only the directory.
func (r *Runner) Start(ctx context.Context, name string, epoch uint64, incoming bool) error {
	spec, ok := r.Spec(name)
	if !ok {
		return vm.ErrUnknownGuest
	}
	if incoming {
		if err := r.await(name, epoch, spec); err != nil {
			return fmt.Errorf("prepare for guest %s: %w", name, err)
		}
		return nil
	}
	config, err := configuration(spec, domainName(name, epoch), r.ports(spec, epoch))
	if err != nil {
		return err
	}
	if err := r.makeDir(name, epoch, spec); err != nil {
		return err
	}
	if err := vm.MarkAlone(spec, r.Dir(name, epoch)); err != nil {
		return err
	}
	return r.start(ctx, r.Dir(name, epoch), domainName(name, epoch), config)
}

func (r *Runner) start(ctx context.Context, dir, domain, config string) error {
	file := filepath.Join(dir, configFile)
	if err := errors.Join(os.WriteFile(filepath.Join(dir, unstarted), nil, 0o600),
		os.WriteFile(file, []byte(config), 0o600)); err != nil {
		return err
	}
	ctx, s := r.begin(ctx, domain)
	defer r.end(domain, s)
	_, err := r.xl(ctx, "create", "-p", "-e", file)
	if err == nil {
		err = r.run(ctx, domain, dir)
	}
	if err == nil {
		return nil
	}
	clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	return errors.Join(err, r.destroyAll(clean, func(d string) bool { return d == domain }), os.RemoveAll(dir))
}

// run unpauses a new domain, unless Kill has cancelled the start, and verifies that the domain is running.
func (r *Runner) run(ctx context.Context, domain, dir string) error {
	if err := r.expect(ctx, domain, vm.Paused); err != nil {
		return err
	}
	if _, err := r.xl(ctx, "unpause", domain); err != nil {
		return err
	}
	if err := r.expect(ctx, domain, vm.Running); err != nil {
		return err
	}
	return os.Remove(filepath.Join(dir, unstarted))
}

// expect returns an error unless the named domain exists and is in the state want.
func (r *Runner) expect(ctx context.Context, name string, want vm.State) error {
	list, err := r.domains(ctx)
	if err != nil {
		return err
	}
	for _, d := range list {
		if d.name == name && d.state() == want {
			return nil
		}
		if d.name == name {
			return fmt.Errorf("xl reports success, but the domain is not %s: xl list shows %s", want, d.flags)
		}
	}
	return fmt.Errorf("xl reports success, but there is no domain %s", name)
}

func (r *Runner) begin(ctx context.Context, domain string) (context.Context, *start) {
	ctx, cancel := context.WithCancel(ctx)
	s := &start{cancel: cancel, done: make(chan struct{})}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.starting == nil {
		r.starting = map[string]*start{}
	}
	r.starting[domain] = s
	return ctx, s
}

func (r *Runner) end(domain string, s *start) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.starting, domain)
	s.cancel()
	close(s.done)
}

// Pause halts a domain's vCPUs.
func (r *Runner) Pause(ctx context.Context, name string, epoch uint64) error {
	if _, err := r.xl(ctx, "pause", domainName(name, epoch)); err != nil {
		return fmt.Errorf("pause guest %s: %w", name, err)
	}
	return nil
}

// Continue resumes an instance that is paused, or that a move has suspended.
func (r *Runner) Continue(ctx context.Context, name string, epoch uint64) error {
	domain := domainName(name, epoch)
	moving, err := r.resume(ctx, domain)
	if !moving && err == nil {
		_, err = r.xl(ctx, "unpause", domain)
	}
	if err == nil {
		err = r.awaitRunning(ctx, domain)
	}
	if err != nil {
		return fmt.Errorf("continue guest %s: %w", name, err)
	}
	return nil
}

// runningPoll is the interval for polling a domain that xl is resuming.
const runningPoll = 20 * time.Millisecond

// awaitRunning waits until the domain is running. A move's xl renames and resumes the domain after it has replied.
func (r *Runner) awaitRunning(ctx context.Context, domain string) error {
	for {
		err := r.expect(ctx, domain, vm.Running)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(runningPoll):
		}
	}
}
