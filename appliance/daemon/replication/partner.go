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

// Partner stores the disk replicas of guests that run on other hosts.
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

// checkSender returns the guest's spec if host may write its replicas. That host must own the guest, and the guest must
// not have an instance here.
func (p *Partner) checkSender(host, name string) (vm.Spec, error) {
	g := p.State().Guests[name]
	spec, known := p.Hypervisor.Spec(name)
	if _, here := g.MayRun[p.Self]; here || g.Owner != host || !known {
		return spec, refuse(replicated.Stale,
			"host %s accepts no replica of guest %s's disks from host %s: the guest does not run there, "+
				"or may run here", p.Self, name, host)
	}
	return spec, nil
}

// partialPath returns the path of a disk's replica while the replica is still incomplete.
func partialPath(d vm.Disk) string { return d.Path + ".copy" }

// Disk handles api.PeerOpenReplica.
func (p *Partner) Disk(ctx context.Context, host string, r api.DiskRequest) (func(io.ReadWriteCloser), error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	spec, err := p.checkSender(host, r.Guest)
	if err != nil {
		return nil, err
	}
	if r.Disk < 0 || r.Disk >= len(spec.Disks) || !spec.Disks[r.Disk].Replicated {
		return nil, refuse(replicated.Malformed, "disk %d of guest %s is not replicated", r.Disk, r.Guest)
	}
	d, node := spec.Disks[r.Disk], vm.Node(r.Disk)
	if info, err := os.Stat(d.Path); err == nil && !info.Mode().IsRegular() {
		return nil, refuse(replicated.Malformed,
			"disk %s is not a regular file on host %s: only image files are replicated", d.Path, p.Self)
	}
	key := r.Guest + "-" + node
	p.end(key) // stop the server of an earlier, lost connection
	if r.Stage != api.DiskComplete {
		d.Path = partialPath(d)
	}
	if r.Stage == api.DiskBegin {
		if err := vm.MakeImage(d, vm.ImageTool(p.Config.Current().QEMU.Binary)); err != nil {
			return nil, fmt.Errorf("create the replica of disk %s on host %s: %w", d.Path, p.Self, err)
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
		s.end()            // safe, because the guest's host knows which writes were acknowledged
		_ = remote.Close() // may be closed already
	}, nil
}

// end stops the NBD server of a disk. p.mu must be held.
func (p *Partner) end(key string) {
	if s := p.servers[key]; s != nil {
		s.end()
		delete(p.servers, key)
	}
}

// commitMarker returns the path of a marker file that exists while a guest's complete new replicas replace the old
// images. The marker makes the replacement atomic across all disks, even after a power cut.
func commitMarker(s vm.Spec) string { return filepath.Join(s.StateDir, "copy-whole") }

// CommitReplica handles api.PeerCommitReplica.
func (p *Partner) CommitReplica(_ context.Context, host string, r api.GuestNameRequest) (api.Nothing, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	spec, err := p.checkSender(host, r.Guest)
	if err != nil {
		return api.Nothing{}, err
	}
	return api.Nothing{}, replaceImages(spec, true)
}

// Release stops replication into the guest's disks on this host, before the guest starts or moves here.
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
	return replaceImages(spec, false)
}

// replaceImages replaces the old images with the new replicas. If complete is false, it only finishes a replacement
// that was interrupted.
func replaceImages(s vm.Spec, complete bool) error {
	mark := commitMarker(s)
	if complete {
		if err := os.MkdirAll(s.StateDir, 0o700); err != nil {
			return fmt.Errorf("commit the replica of guest %s's disks: %w", s.Name, err)
		}
		if err := writeMark(mark); err != nil {
			return fmt.Errorf("commit the replica of guest %s's disks: %w", s.Name, err)
		}
	} else if _, err := os.Stat(mark); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, d := range s.Disks {
		if !d.Replicated {
			continue
		}
		if err := rename(partialPath(d), d.Path); err != nil {
			return fmt.Errorf("commit the replica of guest %s's disks: %w", s.Name, err)
		}
	}
	return os.Remove(mark)
}
