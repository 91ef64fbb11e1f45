package xen

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"bumpless/appliance/vm"
)

// unstarted is a file in a copy's directory until it runs for the first time.
const unstarted = "unstarted"

// Find lists every copy of this host that lives.
func (r *Runner) Find() ([]vm.Instance, error) {
	ctx, cancel := context.WithTimeout(context.Background(), listWait)
	defer cancel()
	list, err := r.domains(ctx)
	if err != nil {
		return nil, fmt.Errorf("look for guests: %w", err)
	}
	var copies []vm.Instance
	for _, d := range list {
		name, epoch, ours := d.copyOf()
		if !ours {
			continue
		}
		c := r.Instance(name, epoch)
		c.State = d.state()
		if c.State == "" || d.isSuspended() && r.isAbandoned(ctx, d) {
			r.clear(ctx, d, c)
			continue
		}
		starting := r.isStarting(d.name) // asked first: a start ends when its mark is gone
		if c.State == vm.Paused && r.neverRan(c) {
			if !starting {
				_ = r.destroy(ctx, d) // a former daemon left it, and nothing will let it run
				continue
			}
			c.State = vm.Unclear
		}
		if c.State == vm.Running && !starting {
			r.noteRan(c)
		}
		copies = append(copies, c)
	}
	others, err := r.withoutDomain(copies)
	if err != nil {
		return nil, fmt.Errorf("look for guests: %w", err)
	}
	return append(copies, others...), nil
}

// Look says the state that Find has seen.
func (r *Runner) Look(_ context.Context, c vm.Instance) vm.State { return c.State }

// clear what a guest has left that has ended: no xl watches over it, and it keeps its memory.
func (r *Runner) clear(ctx context.Context, d domain, c vm.Instance) {
	if !strings.HasSuffix(d.name, arriving) {
		r.noteRan(c) // else it would be waited for
	}
	if d.flags[flagDying] != 'd' {
		_ = r.destroy(ctx, d) // looked at again otherwise
	}
}

// noteRan removes the marks of a copy that has not run. What fails is done by the next look.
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
	return r.starting[domain] != nil
}
