package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
)

// PartnerDeps are the dependencies of a Partner.
type PartnerDeps struct {
	Self       string
	Config     *config.Live
	Hypervisor Hypervisor
	State      func() replicated.State
}

// Partner keeps copies of other hosts' guests' disks.
type Partner struct {
	PartnerDeps

	mu      sync.Mutex
	servers map[string]*server // by guest and disk
}

// NewPartner returns a Partner. It panics if a dependency is missing.
func NewPartner(d PartnerDeps) *Partner { return &Partner{PartnerDeps: service.Require(d)} }

func refuse(code replicated.Code, format string, args ...any) error {
	return &api.Refusal{Code: string(code), Text: fmt.Sprintf(format, args...)}
}

// mayCopy: the asking host runs the guest, and no process of it may exist here.
func (p *Partner) mayCopy(host, name string) (vm.Spec, error) {
	g := p.State().Guests[name]
	spec, known := p.Hypervisor.Spec(name)
	if _, here := g.MayRun[p.Self]; here || g.Owner != host || !known {
		return spec, refuse(replicated.Stale, "host %s has no copy of guest %s's disks from host %s: the guest is not there, or may run here", p.Self, name, host)
	}
	return spec, nil
}

// copyPath of an image that is not whole yet.
func copyPath(d vm.Disk) string { return d.Path + ".copy" }

// Disk handles api.PeerOpenReplica.
func (p *Partner) Disk(ctx context.Context, host string, r api.DiskRequest) (func(io.ReadWriteCloser), error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	spec, err := p.mayCopy(host, r.Guest)
	if err != nil {
		return nil, err
	}
	if r.Disk < 0 || r.Disk >= len(spec.Disks) || !spec.Disks[r.Disk].Replicated {
		return nil, refuse(replicated.Malformed, "disk %d of guest %s is not replicated", r.Disk, r.Guest)
	}
	d, node := spec.Disks[r.Disk], vm.Node(r.Disk)
	if info, err := os.Stat(d.Path); err == nil && !info.Mode().IsRegular() {
		return nil, refuse(replicated.Malformed, "disk %s is no file on host %s: only image files are replicated", d.Path, p.Self)
	}
	key := r.Guest + "-" + node
	p.end(key) // of a connection that was lost
	if r.Stage != api.DiskComplete {
		d.Path = copyPath(d)
	}
	if r.Stage == api.DiskBegin {
		if err := vm.MakeImage(d, vm.ImageTool(p.Config.Current().QEMU.Binary)); err != nil {
			return nil, fmt.Errorf("make the copy of disk %s on host %s: %w", d.Path, p.Self, err)
		}
	}
	s, err := serveImage(ctx, filepath.Join(p.Config.Current().RunDir, key+".nbd"), d.Path, d.Format, node)
	if err != nil {
		return nil, err
	}
	if p.servers == nil {
		p.servers = map[string]*server{}
	}
	p.servers[key] = s
	return func(remote io.ReadWriteCloser) {
		go func() { pass(remote, s.conn, func() {}); closeBoth(remote, s.conn) }()
		pass(s.conn, remote, func() {})
		s.end()            // the guest's host knows what was answered
		_ = remote.Close() // it has ended
	}, nil
}

// end a disk's server; p.mu is held.
func (p *Partner) end(key string) {
	if s := p.servers[key]; s != nil {
		s.end()
		delete(p.servers, key)
	}
}

// wholeMark says that all new images of a guest are whole, and are taking the places of the old
// ones: that is done once all of it or not at all, also when the power is cut.
func wholeMark(s vm.Spec) string { return filepath.Join(s.StateDir, "copy-whole") }

// DisksWhole handles api.PeerCommitReplica.
func (p *Partner) DisksWhole(_ context.Context, host string, r api.GuestNameRequest) (api.Nothing, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	spec, err := p.mayCopy(host, r.Guest)
	if err != nil {
		return api.Nothing{}, err
	}
	return api.Nothing{}, takePlace(spec, true)
}

// Release the guest's disks, because it is to be started here, or comes here by a move.
func (p *Partner) Release(name string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	spec, known := p.Hypervisor.Spec(name)
	if !known {
		return nil
	}
	for i := range spec.Disks {
		p.end(name + "-" + vm.Node(i))
	}
	return takePlace(spec, false)
}

// takePlace puts the new images where the old ones are; unless they are whole now, only where it
// was begun.
func takePlace(s vm.Spec, whole bool) error {
	mark := wholeMark(s)
	if whole {
		if err := os.MkdirAll(s.StateDir, 0o700); err != nil {
			return fmt.Errorf("keep the copy of guest %s's disks: %w", s.Name, err)
		}
		if err := writeMark(mark); err != nil {
			return fmt.Errorf("keep the copy of guest %s's disks: %w", s.Name, err)
		}
	} else if _, err := os.Stat(mark); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, d := range s.Disks {
		if !d.Replicated {
			continue
		}
		if err := rename(copyPath(d), d.Path); err != nil {
			return fmt.Errorf("keep the copy of guest %s's disks: %w", s.Name, err)
		}
	}
	return os.Remove(mark)
}
