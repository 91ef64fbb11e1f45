package xen

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"bumpless/appliance/vm"
	"bumpless/migrate/xen"
)

// Domain returns the domain name of an instance and the names of its interfaces in dom0.
func (r *Runner) Domain(name string, epoch uint64) (domain string, interfaces []string) {
	spec, _ := r.Spec(name) // an unknown guest has no ports
	for _, p := range r.ports(spec, epoch) {
		interfaces = append(interfaces, p.name)
	}
	return domainName(name, epoch), interfaces
}

// await prepares an instance that will receive a move, by creating its directory. The migrator later runs xl
// to create the domain. Until then only the directory represents the instance.
func (r *Runner) await(name string, epoch uint64, spec vm.Spec) error {
	if err := r.makeDir(name, epoch, spec); err != nil {
		return err
	}
	return r.MarkIncoming(name, epoch)
}

// withoutDomain returns the instances that have a directory but no Xen domain, and so are not in the list found. These
// are instances that still wait for a move, and destroyed instances whose disk writes are still in flight.
func (r *Runner) withoutDomain(found []vm.Instance) (instances []vm.Instance, err error) {
	dirs, err := os.ReadDir(filepath.Dir(r.Dir("", 0)))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	for _, d := range dirs {
		name, epoch, ours := vm.ParseDir(d.Name())
		if !ours || hasInstance(found, name, epoch) {
			continue
		}
		c := r.Instance(name, epoch)
		if c.Incoming {
			c.State = vm.Incoming
			instances = append(instances, c)
			continue
		}
		if slices.ContainsFunc(found, func(o vm.Instance) bool { return o.Guest == name }) {
			continue // any writes in flight belong to the guest's live instance
		}
		writing, err := r.writing(name)
		if err != nil {
			return nil, err
		}
		if writing {
			c.State = vm.Unclear
			instances = append(instances, c)
		}
	}
	return instances, nil
}

func hasInstance(list []vm.Instance, name string, epoch uint64) bool {
	for _, c := range list {
		if c.Guest == name && c.Epoch == epoch {
			return true
		}
	}
	return false
}

// resume resumes a domain that a move has suspended, and reports whether such a move exists. Only the move's own xl
// process can resume the domain.
func (r *Runner) resume(ctx context.Context, domain string) (bool, error) {
	for _, dir := range r.movesOf(func(d string) bool { return d == domain }) {
		if err := xen.Notify(ctx, dir, xen.Resume); !xen.IsOver(err) {
			return true, err
		}
	}
	return false, nil
}

// endMoves releases the xl processes of moves whose domains were destroyed. They would otherwise wait forever.
func (r *Runner) endMoves(ctx context.Context, condemned func(domain string) bool) {
	for _, dir := range r.movesOf(condemned) {
		_ = xen.Notify(ctx, dir, xen.Runs) // most of these moves have already ended
	}
}

// isAbandoned reports whether a suspended domain can never resume, because the xl process of its move has exited.
func (r *Runner) isAbandoned(ctx context.Context, d domain) bool {
	moves := r.movesOf(func(name string) bool { return name == d.name || name+leaving == d.name })
	// If no move of ours is known for the domain, another program is migrating it.
	if len(moves) == 0 || slices.ContainsFunc(moves, xen.XLRunning) {
		return false
	}
	list, err := r.domains(ctx) // list again, because xl may have resumed the domain just before it exited
	return err == nil && slices.ContainsFunc(list, func(now domain) bool { return now.id == d.id && now.isSuspended() })
}

// movesOf returns the run directories of the moves of the selected domains, including moves that have ended.
func (r *Runner) movesOf(ours func(domain string) bool) (dirs []string) {
	files, _ := filepath.Glob(filepath.Join(r.RunDir, "moves", "*", xen.DomainFile)) // the pattern is well formed
	for _, path := range files {
		if domain, err := os.ReadFile(path); err == nil && ours(string(domain)) {
			dirs = append(dirs, filepath.Dir(path))
		}
	}
	return dirs
}
