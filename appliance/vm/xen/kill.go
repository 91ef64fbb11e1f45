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

// Kill ends every copy of the guest with an epoch up to upTo, one that is being started too, and
// returns when they are gone, and all that they have written is on the disks.
func (r *Runner) Kill(ctx context.Context, name string, upTo uint64) (said string, err error) {
	condemned := func(domainName string) bool {
		n, epoch, ours := domain{name: domainName}.copyOf()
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

// endStarts of condemned domains, and wait until they have cleaned up.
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
			return fmt.Errorf("its start does not end: %w", ctx.Err())
		}
	}
	return nil
}

// destroyAll condemned domains until the list has none of them.
func (r *Runner) destroyAll(ctx context.Context, condemned func(domain string) bool) error {
	var last error
	for {
		list, err := r.domains(ctx)
		if err != nil && !errors.Is(err, errNameless) {
			return errors.Join(last, err)
		}
		left := 0
		for _, d := range list {
			if condemned(d.name) && d.flags[flagDying] != 'd' { // one that is dying does not run again
				left++
				last = r.destroy(ctx, d)
			}
		}
		if left == 0 {
			return err // a domain without a name may be one of them
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("its domain does not end: %w", errors.Join(ctx.Err(), last))
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// destroy a domain by its number: its name may change in a move.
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
