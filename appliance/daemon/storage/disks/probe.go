package disks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/rbd"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
)

// wrongKind is the code of the refusal of a disk that is not shared or local as defined.
const wrongKind replicated.Code = "missing-prerequisite"

// IsWrongKind reports whether an error of Probe is a verdict about the disks, and not a failure of the probe.
func IsWrongKind(err error) bool {
	var r *api.Refusal
	return errors.As(err, &r) && r.Code == string(wrongKind)
}

// writable returns the guest's writable disks, except Ceph images.
func writable(g config.Guest) []config.Disk {
	return slices.DeleteFunc(slices.Clone(g.Disks), func(d config.Disk) bool { return d.ReadOnly() || rbd.Is(d.Path) })
}

// Probe returns a refusal if two of the hosts share a local disk of g, or have different files or devices for a shared
// one. If they do not, it marks the shared images whose paths are in mark.
func (s *Service) Probe(ctx context.Context, g config.Guest, hosts, mark []string) error {
	if len(writable(g)) == 0 {
		return nil
	}
	for n, host := range hosts {
		peers := slices.Delete(slices.Clone(hosts), n, n+1)
		r := api.ProbeRequest{Definition: string(g.YAML()), Peers: peers, Mark: mark}
		bounded, cancel := context.WithTimeout(ctx, 2*s.Config.Current().Timing.PeerTimeout(peerTimeout))
		var err error
		if host == s.Self {
			_, err = unlessHung(bounded, func() (api.Nothing, error) { return s.probeFromHere(bounded, r) })
		} else {
			_, err = api.PeerProbeDisks.Call(bounded, s.Cluster.Peer(host), r)
		}
		if cancel(); err != nil {
			return err
		}
	}
	return nil
}

// checkReadable returns an error if the guest could read this host's keys.
func (s *Service) checkReadable(ctx context.Context, spec vm.Spec) error {
	paths := []string{spec.Kernel, spec.Initrd}
	for _, d := range spec.Disks {
		if d.ReadOnly && d.Ceph == nil {
			paths = append(paths, d.Path)
		}
	}
	_, err := unlessHung(ctx, func() (api.Nothing, error) {
		return api.Nothing{}, s.Config.Current().CheckReadable(paths...)
	})
	return err
}

// unlessHung returns the result of f, or an error when ctx ends first. A file system can block f for ever.
func unlessHung[T any](ctx context.Context, f func() (T, error)) (zero T, _ error) {
	var result T
	ended := make(chan error, 1)
	go func() {
		var err error
		result, err = f()
		ended <- err
	}()
	select {
	case err := <-ended:
		return result, err
	case <-ctx.Done():
		return zero, fmt.Errorf("the storage does not answer: %w", ctx.Err())
	}
}

// probeFromHere handles api.PeerProbeDisks.
func (s *Service) probeFromHere(ctx context.Context, r api.ProbeRequest) (none api.Nothing, _ error) {
	site := s.Config.Current()
	g, err := site.ParseGuest("definition", []byte(r.Definition), nil)
	if err != nil {
		return none, api.Refusef(replicated.Malformed, "%v", err)
	}
	if err := site.CheckDiskPaths(g); err != nil {
		return none, api.Refusef(replicated.NotAllowed, "host %s: disk %v", s.Self, err)
	}
	ask, here := api.FindDisksRequest{Tokens: map[string]string{}}, map[string]api.DiskSighting{}
	for _, d := range writable(g) {
		found := s.sight(d.Path, "")
		ask.Tokens[d.Path] = ""
		if found.Device == nil {
			token, remove, err := diskmark.PlaceProbe(d.Path)
			if err != nil && found.Exists && d.Kind == config.DiskShared && !found.Shared {
				return none, api.Refusef(wrongKind, "host %s cannot write the mark of the shared disk %s: %v",
					s.Self, d.Path, err)
			} else if err == nil {
				defer remove()
				ask.Tokens[d.Path], found.Probe = token, true
			}
		}
		here[d.Path] = found
	}
	for _, peer := range r.Peers {
		there, err := s.findOn(ctx, peer, ask)
		if err != nil {
			return none, fmt.Errorf("host %s cannot compare the disks with host %s: %w", s.Self, peer, err)
		}
		for _, d := range writable(g) {
			if text := contradiction(d, s.Self, peer, here[d.Path], there[d.Path]); text != "" {
				return none, api.Refusef(wrongKind, "%s", text)
			}
		}
	}
	for _, d := range writable(g) {
		if f := here[d.Path]; d.Kind == config.DiskShared && slices.Contains(r.Mark, d.Path) && f.Exists && !f.Shared {
			if err := s.markShared(d.Path, g.Name); err != nil {
				return none, err
			}
		}
	}
	return none, nil
}

// markShared records that the file or block device at path is the guest's shared disk.
func (s *Service) markShared(path, guest string) error {
	site := s.Config.Current()
	if err := site.CheckDiskPath(path); err != nil {
		return err
	}
	if device := blockDevice(path); device != nil {
		return rememberDevice(site.StateDir, path, *device)
	}
	return diskmark.MarkShared(path, site.Site.Site, guest)
}

// checkDevices returns an error unless each shared block device of the guest is the device that it has used.
func (s *Service) checkDevices(ctx context.Context, spec vm.Spec) error {
	site := s.Config.Current()
	for _, d := range spec.Disks {
		device := blockDevice(d.Path)
		if d.Local || d.ReadOnly || device == nil {
			continue
		}
		peerHas := func() bool {
			return slices.ContainsFunc(site.Servers(), func(host string) bool {
				if host == s.Self {
					return false
				}
				found, err := s.findOn(ctx, host, api.FindDisksRequest{Tokens: map[string]string{d.Path: ""}})
				return err == nil && found[d.Path].Device != nil && sameDevice(*device, *found[d.Path].Device)
			})
		}
		if err := checkDevice(site.StateDir, d.Path, *device, peerHas); err != nil {
			return fmt.Errorf("%w: correct the path, or run `bumpless restore %s disks:%s` if the disk is the right one",
				err, spec.Name, s.Self)
		}
	}
	return nil
}

// contradiction describes how what two hosts have at the path of d contradicts its kind, or returns "". here.Probe is
// true if host has placed a probe.
func contradiction(d config.Disk, host, peer string, here, there api.DiskSighting) string {
	devices := here.Device != nil && there.Device != nil
	switch {
	case d.Kind == config.DiskLocal && (there.Probe || devices && sameDevice(*here.Device, *there.Device)):
		return fmt.Sprintf("disk %s is defined as local, but hosts %s and %s reach the same storage there: "+
			"set `kind: shared`, or use a path on each server's own disk", d.Path, host, peer)
	case d.Kind == config.DiskLocal || !here.Exists || !there.Exists:
	case devices:
		if differ := otherDevice(*here.Device, *there.Device); differ != "" {
			return fmt.Sprintf("%s is one disk on %s, but a different disk (%s) on %s: "+
				"a shared disk must be the same device on every server", d.Path, host, differ, peer)
		}
	case here.Probe && !there.Probe, !here.Probe && here.Shared && !there.Shared:
		return fmt.Sprintf("disk %s is defined as shared, but hosts %s and %s each have their own file: "+
			"mount the same storage on both, or set `kind: local`", d.Path, host, peer)
	}
	return ""
}

func (s *Service) findOn(
	ctx context.Context, host string, r api.FindDisksRequest,
) (map[string]api.DiskSighting, error) {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	return api.PeerFindDisks.Call(ctx, s.Cluster.Peer(host), r)
}

// find handles api.PeerFindDisks.
func (s *Service) find(_ context.Context, r api.FindDisksRequest) (map[string]api.DiskSighting, error) {
	if len(r.Tokens) > replicated.MaxDisks {
		return nil, api.Refusef(replicated.Malformed, "%d disks: want at most %d", len(r.Tokens), replicated.MaxDisks)
	}
	found := map[string]api.DiskSighting{}
	for path, token := range r.Tokens {
		found[path] = s.sight(path, token)
	}
	return found, nil
}

func (s *Service) sight(path, token string) api.DiskSighting {
	found := api.DiskSighting{Probe: token != "" && diskmark.HasProbe(path, token)}
	if info, err := os.Stat(path); err == nil {
		found.Exists, found.Device = true, blockDevice(path)
		found.Shared = info.Mode().IsRegular() && diskmark.IsShared(path, s.Config.Current().Site.Site)
	}
	return found
}

func notShared(path, host, other string) string {
	return fmt.Sprintf("the file %s on host %s is not the shared image that host %s has: mount the same storage there",
		path, host, other)
}

// checkShared returns an error unless this host may write the guest's disks, and each shared disk is the file that the
// guest has used. It marks an image if no other server has a marked one. Except at the guest's first start, all of them
// must confirm that.
func (s *Service) checkShared(ctx context.Context, spec vm.Spec, first bool) error {
	site := s.Config.Current()
	for _, d := range spec.Disks {
		if !d.ReadOnly && d.Ceph == nil {
			if err := site.CheckDiskPath(d.Path); err != nil {
				return err
			}
		}
	}
	for _, path := range sharedFiles(spec) {
		if diskmark.IsShared(path, site.Site.Site) {
			continue
		}
		for _, host := range site.Servers() {
			if host == s.Self {
				continue
			}
			found, err := s.findOn(ctx, host, api.FindDisksRequest{Tokens: map[string]string{path: ""}})
			if found[path].Shared {
				return errors.New(notShared(path, s.Self, host))
			}
			if err != nil && !first {
				return fmt.Errorf("the file %s on host %s is not marked as the guest's shared image, and host %s does "+
					"not answer: mount the shared storage, or run `bumpless restore %s disks:%[2]s` if the file is the "+
					"right one", path, s.Self, host, spec.Name)
			}
		}
		if err := diskmark.MarkShared(path, site.Site.Site, spec.Name); err != nil {
			return err
		}
	}
	return s.checkDevices(ctx, spec)
}
