package xen

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"bumpless/appliance/vm"
)

// unstarted is a marker file that exists in an instance's directory until the instance first runs.
const unstarted = "unstarted"

// Find returns the live instances on this host. It also destroys domains that have ended or were abandoned.
func (r *Runner) Find() ([]vm.Instance, error) {
	ctx, cancel := context.WithTimeout(context.Background(), listTimeout)
	defer cancel()
	list, err := r.domains(ctx)
	if err != nil {
		return nil, fmt.Errorf("look for guests: %w", err)
	}
	var instances []vm.Instance
	for _, d := range list {
		name, epoch, ours := d.instanceOf()
		if !ours {
			continue
		}
		c := r.Instance(name, epoch)
		c.State = d.state()
		if c.State == "" || d.isSuspended() && r.isAbandoned(ctx, d) {
			r.clear(ctx, d, c)
			continue
		}
		// Check for a start in progress before calling neverRan. A start removes its "unstarted" marker file before it
		// ends, so in the reverse sequence a domain that has just started could look abandoned.
		starting := r.isStarting(d.name)
		if c.State == vm.Paused && r.neverRan(c) {
			if !starting {
				_ = r.destroy(ctx, d) // an earlier daemon left this domain, and it will never be unpaused
				continue
			}
			c.State = vm.Unclear
		}
		if c.State == vm.Running && !starting {
			r.noteRan(c)
		}
		instances = append(instances, c)
	}
	others, err := r.withoutDomain(instances)
	if err != nil {
		return nil, fmt.Errorf("look for guests: %w", err)
	}
	return append(instances, others...), nil
}

// State returns the run state that Find has already stored in the instance c. It does not query Xen.
func (r *Runner) State(_ context.Context, c vm.Instance) vm.State { return c.State }

// Watch waits until ctx ends. Xen reports no events: it ends a domain that crashes, reboots or lets its watchdog
// expire, and the guest is then started again.
func (r *Runner) Watch(ctx context.Context, _ string, _ uint64, _ func(vm.Event)) error {
	<-ctx.Done()
	return ctx.Err()
}

// clear destroys the domain of a guest that has ended. No xl process monitors it, so it would keep its memory.
func (r *Runner) clear(ctx context.Context, d domain, c vm.Instance) {
	if !strings.HasSuffix(d.name, arriving) {
		r.noteRan(c) // otherwise the instance would still count as incoming
	}
	if d.flags[flagDying] != 'd' {
		_ = r.destroy(ctx, d) // on failure, the next Find tries again
	}
}

// noteRan records that an instance has run, by removing the marker files that show it as incoming or unstarted. If that
// fails, the next Find tries again.
func (r *Runner) noteRan(c vm.Instance) {
	if c.Incoming {
		_ = r.MarkRan(c.Guest, c.Epoch)
	}
	if r.neverRan(c) {
		_ = os.Remove(filepath.Join(c.Dir, unstarted))
	}
}

func (r *Runner) neverRan(c vm.Instance) bool {
	_, err := os.Lstat(filepath.Join(c.Dir, unstarted))
	return err == nil
}

func (r *Runner) isStarting(domain string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.Outside || r.starting[domain] != nil
}
