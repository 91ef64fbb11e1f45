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

// configFile of xl, in a copy's directory.
const configFile = "xl.cfg"

// cleanWait bounds the removal of a domain whose start has failed.
const cleanWait = 30 * time.Second

// Start creates a copy and returns when it runs; an error means that no domain is left, or one
// that never ran and never will.
func (r *Runner) Start(ctx context.Context, name string, epoch uint64, incoming bool) error {
	spec, ok := r.Spec(name)
	if !ok {
		return errors.New("neither this host's site file nor the site's log has it")
	}
	if incoming {
		if err := r.await(name, epoch); err != nil {
			return fmt.Errorf("prepare for guest %s: %w", name, err)
		}
		return nil
	}
	config, err := configuration(spec, domainName(name, epoch), r.ports(spec, epoch))
	if err != nil {
		return err
	}
	if err := r.start(ctx, r.Dir(name, epoch), domainName(name, epoch), config); err != nil {
		return err
	}
	return nil
}

func (r *Runner) start(ctx context.Context, dir, domain, config string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return fmt.Errorf("this epoch was used already: %w", err)
	}
	file := filepath.Join(dir, configFile)
	if err := errors.Join(os.WriteFile(filepath.Join(dir, unstarted), nil, 0o600), os.WriteFile(file, []byte(config), 0o600)); err != nil {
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
	clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanWait)
	defer cancel()
	return errors.Join(err, r.destroyAll(clean, func(d string) bool { return d == domain }), os.RemoveAll(dir))
}

// run lets a new domain run, unless Kill has ended its start, and sees that it does.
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

// expect a domain in a state.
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
			return fmt.Errorf("xl reports success, but its domain is not %s: xl list says %s", want, d.flags)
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

// Continue lets a copy run on that is paused, or that a move has suspended.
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

// runningPoll is how often a domain is looked at that xl is resuming.
const runningPoll = 20 * time.Millisecond

// awaitRunning a domain: a move's xl names and resumes it behind its answer.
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
