package xen

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"bumpless/appliance/vm"
)

// Kill destroys every instance of the guest with an epoch up to upTo, including instances that are still starting.
// It waits until they are gone and all their writes have reached the disks.
func (r *Runner) Kill(ctx context.Context, name string, upTo uint64) (output string, err error) {
	condemned := func(domainName string) bool {
		n, epoch, ours := domain{name: domainName}.instanceOf()
		return ours && n == name && epoch <= upTo
	}
	if err := r.endStarts(ctx, condemned); err != nil {
		return "", fmt.Errorf("kill guest %s: %w", name, err)
	}
	if err := r.destroyAll(ctx, condemned); err != nil {
		return "", fmt.Errorf("kill guest %s: %w", name, err)
	}
	r.endMoves(ctx, condemned)
	if err := r.awaitWrites(ctx, name); err != nil {
		return "", fmt.Errorf("kill guest %s: %w", name, err)
	}
	dirs, err := filepath.Glob(r.Dir(name, 0)[:len(r.Dir(name, 0))-1] + "*")
	for _, dir := range dirs {
		if n, epoch, ok := vm.ParseDir(filepath.Base(dir)); ok && n == name && epoch <= upTo {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return "", err
}

// Destroy implements vm.Destroyer.
func (r *Runner) Destroy(ctx context.Context, c vm.Instance) error {
	_, err := r.Kill(ctx, c.Guest, c.Epoch)
	return err
}

// endStarts cancels the start of every domain for whose name condemned returns true, and waits until those starts have
// cleaned up.
func (r *Runner) endStarts(ctx context.Context, condemned func(domain string) bool) error {
	r.mu.Lock()
	var ending []*start
	for name, s := range r.starting {
		if condemned(name) {
			s.cancel()
			ending = append(ending, s)
		}
	}
	r.mu.Unlock()
	for _, s := range ending {
		select {
		case <-s.done:
		case <-ctx.Done():
			return fmt.Errorf("wait until the guest's cancelled start has ended: %w", ctx.Err())
		}
	}
	return nil
}

// destroyAll destroys every domain for whose name condemned returns true, and retries until xl lists none of them.
func (r *Runner) destroyAll(ctx context.Context, condemned func(domain string) bool) error {
	var last error
	for {
		list, err := r.domains(ctx)
		if err != nil && !errors.Is(err, errNameless) {
			return errors.Join(last, err)
		}
		left := 0
		for _, d := range list {
			if condemned(d.name) && d.flags[flagDying] != 'd' { // a dying domain never runs again
				left++
				last = r.destroy(ctx, d)
			}
		}
		if left == 0 {
			return err // errNameless if a nameless domain exists, which might be the guest
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the domain could not be destroyed: %w", errors.Join(ctx.Err(), last))
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// destroy destroys a domain by its ID, because its name can change during a move.
func (r *Runner) destroy(ctx context.Context, d domain) error {
	_, err := r.xl(ctx, "destroy", strconv.Itoa(d.id))
	return err
}

// ShutDown asks the guest's operating system to shut down.
func (r *Runner) ShutDown(ctx context.Context, name string, epoch uint64) error {
	if _, err := r.xl(ctx, "shutdown", domainName(name, epoch)); err != nil {
		return fmt.Errorf("shut down guest %s: %w", name, err)
	}
	return nil
}
