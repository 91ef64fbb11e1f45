package xen

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"bumpless/appliance/vm"
	"bumpless/migrate/xen"
)

// Domain of a copy: its name, and those of its interfaces.
func (r *Runner) Domain(name string, epoch uint64) (domain string, interfaces []string) {
	spec, _ := r.Spec(name) // a guest that is not known has none
	for _, p := range r.ports(spec, epoch) {
		interfaces = append(interfaces, p.name)
	}
	return domainName(name, epoch), interfaces
}

// PlugIn has nothing to do: no guest under Xen has a card of its host yet.
func (r *Runner) PlugIn(context.Context, string, uint64) error { return nil }

// await a copy that a move brings: its gateway's xl makes the domain. Until then the copy is its
// directory.
func (r *Runner) await(name string, epoch uint64) error {
	dir := r.Dir(name, epoch)
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return fmt.Errorf("this epoch was used already: %w", err)
	}
	return r.MarkIncoming(name, epoch)
}

// withoutDomain are copies that have none yet, or any more, beside those that were found: one that a
// move is to bring, and one whose last writes are still on their way to its disks.
func (r *Runner) withoutDomain(found []vm.Instance) (copies []vm.Instance, err error) {
	dirs, err := os.ReadDir(filepath.Dir(r.Dir("", 0)))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	for _, d := range dirs {
		name, epoch, ours := vm.ParseDir(d.Name())
		if !ours || hasCopy(found, name, epoch) {
			continue
		}
		c := r.Instance(name, epoch)
		if c.Incoming {
			c.State = vm.Incoming
			copies = append(copies, c)
			continue
		}
		if slices.ContainsFunc(found, func(o vm.Instance) bool { return o.Guest == name }) {
			continue // that one writes
		}
		writing, err := r.writing(name)
		if err != nil {
			return nil, err
		}
		if writing {
			c.State = vm.Unclear
			copies = append(copies, c)
		}
	}
	return copies, nil
}

func hasCopy(list []vm.Instance, name string, epoch uint64) bool {
	for _, c := range list {
		if c.Guest == name && c.Epoch == epoch {
			return true
		}
	}
	return false
}

// resume a domain that a move has suspended, if there is such a move. Only its xl can do that.
func (r *Runner) resume(ctx context.Context, domain string) (bool, error) {
	for _, dir := range r.movesOf(func(d string) bool { return d == domain }) {
		if err := xen.Tell(ctx, dir, xen.Resume); !xen.IsOver(err) {
			return true, err
		}
	}
	return false, nil
}

// endMoves of domains that were destroyed: their xl would wait for a word for good.
func (r *Runner) endMoves(ctx context.Context, condemned func(domain string) bool) {
	for _, dir := range r.movesOf(condemned) {
		_ = xen.Tell(ctx, dir, xen.Runs) // most are over
	}
}

// isAbandoned tells whether a domain is suspended for good: the xl of its move was the only one
// that could resume it, and has ended.
func (r *Runner) isAbandoned(ctx context.Context, d domain) bool {
	moves := r.movesOf(func(name string) bool { return name == d.name || name+leaving == d.name })
	if len(moves) == 0 || slices.ContainsFunc(moves, xen.XLLives) { // none: somebody else moves it
		return false
	}
	list, err := r.domains(ctx) // xl may have resumed it since the last look, and have ended then
	return err == nil && slices.ContainsFunc(list, func(now domain) bool { return now.id == d.id && now.isSuspended() })
}

// movesOf domains: their run directories. Most of these moves are over.
func (r *Runner) movesOf(ours func(domain string) bool) (dirs []string) {
	files, _ := filepath.Glob(filepath.Join(r.RunDir, "moves", "*", xen.DomainFile)) // the pattern is well formed
	for _, path := range files {
		if domain, err := os.ReadFile(path); err == nil && ours(string(domain)) {
			dirs = append(dirs, filepath.Dir(path))
		}
	}
	return dirs
}
