package disks

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
)

// list handles api.ListDisks.
func (s *Service) list(ctx context.Context, r api.ListDisksRequest) ([]api.DiskImage, error) {
	state, hosts := s.Cluster.NewestState(ctx), s.Config.Current().Servers()
	if r.Local {
		hosts = []string{s.Self}
	}
	lists := make([][]api.DiskImage, len(hosts))
	var wait sync.WaitGroup
	for n, host := range hosts {
		wait.Go(func() {
			ctx, cancel := s.bounded(ctx)
			defer cancel()
			var err error
			if host == s.Self {
				lists[n], err = unlessHung(ctx, func() ([]api.DiskImage, error) { return s.listHere(state) })
			} else {
				lists[n], err = api.ListDisks.Call(ctx, s.Cluster.Peer(host), api.ListDisksRequest{Local: true})
			}
			if err != nil {
				lists[n] = append(lists[n], api.DiskImage{Host: host, State: api.DiskUnknown, Detail: err.Error()})
			}
		})
	}
	wait.Wait()
	list := slices.DeleteFunc(append([]api.DiskImage{}, slices.Concat(lists...)...), func(i api.DiskImage) bool {
		return r.Guest != "" && i.Guest != r.Guest && i.Guest != ""
	})
	if _, known := state.Guests[r.Guest]; r.Guest != "" && !known && len(list) == 0 {
		return nil, cluster.Refusal(replicated.UnknownGuest(r.Guest))
	}
	slices.SortFunc(list, func(a, b api.DiskImage) int {
		return cmp.Or(cmp.Compare(a.Guest, b.Guest), cmp.Compare(a.Path, b.Path), cmp.Compare(a.Host, b.Host))
	})
	return list, nil
}

// listHere returns the images on this host.
func (s *Service) listHere(state replicated.State) (list []api.DiskImage, err error) {
	for name, spec := range s.Hypervisor.AllSpecs() {
		g := state.Guests[name]
		w := s.want(g)
		for _, i := range s.localImages(spec) {
			f := i.Inspect()
			if f.State != diskmark.Missing || g.DiskHost == s.Self || g.Replica.Host == s.Self {
				line := s.describe(name, f)
				line.State, line.Detail = stateOf(f, w)
				list = append(list, line)
			}
		}
		for _, path := range sharedFiles(spec) {
			line := s.describe(name, diskmark.Finding{Path: path})
			if line.State = api.DiskUnmarked; diskmark.IsShared(path, w.Site) {
				line.State = api.DiskShared
			}
			list = append(list, line)
		}
	}
	givenUp, err := s.givenUp()
	return append(list, givenUp...), err
}

// describe returns an image's line without its state.
func (s *Service) describe(guest string, f diskmark.Finding) api.DiskImage {
	var st unix.Stat_t
	_ = unix.Stat(f.Path, &st) // a missing file takes up no space
	return api.DiskImage{
		Guest:      guest,
		Host:       s.Self,
		Path:       f.Path,
		ID:         f.Mark.Disk,
		Generation: f.Mark.Generation,
		Bytes:      st.Blocks * 512,
		ModifiedMs: st.Mtim.Nano() / 1e6,
	}
}

// stateOf returns the state of the image of a local disk, and an explanation or "".
func stateOf(f diskmark.Finding, w diskmark.Want) (api.DiskState, string) {
	g, image := w.Guest, f.Image(w.Site)
	isDiskHost := g.DiskHost == w.Host
	disk, _ := g.Disks.Find(f.Path)
	switch {
	case f.State == diskmark.Missing:
		return api.DiskMissing, ""
	case f.State == diskmark.Unreadable:
		return api.DiskUnknown, "it " + f.Detail
	case isDiskHost && f.Fault(w) == nil:
		return api.DiskCurrent, ""
	case image.ID == "":
		return api.DiskUnmarked, "it is never overwritten"
	case image.Changed:
		return api.DiskChanged, "it " + f.Detail
	case image.ID != disk.ID, g.MayOverwrite(w.Host, f.Path, image) == replicated.SetAside:
		return api.DiskDiverged, "it is set aside before it is replaced"
	case image.Incomplete:
		return api.DiskIncomplete, ""
	case !isDiskHost && g.Replica.Host == w.Host && g.Replica.InSync && image.Generation >= g.Replica.Generation:
		return api.DiskInSync, ""
	}
	return api.DiskOutdated, ""
}

// givenUp returns the files on this host that were set aside, and the images that no guest has any more.
func (s *Service) givenUp() (list []api.DiskImage, err error) {
	entries, err := s.store().Entries()
	site, used := s.Config.Current(), map[string]bool{}
	for _, g := range slices.Concat(site.Guests, site.Instances()) {
		for _, d := range g.Disks {
			used[filepath.Clean(d.Path)] = true
			if d.Kind != config.DiskLocal {
				continue
			}
			for _, path := range s.store().Image(vm.Disk{Path: d.Path}).SetAsideFiles() {
				if !slices.ContainsFunc(entries, func(r diskmark.Entry) bool { return r.Path == path }) {
					entries = append(entries, diskmark.Entry{Path: path, Guest: g.Name, Reason: "of an unknown cause"})
				}
			}
		}
	}
	for _, r := range entries {
		if used[filepath.Clean(r.Path)] {
			continue
		}
		if _, err := vm.IsDevice(r.Path); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		f := s.store().Image(vm.Disk{Path: r.Path}).Inspect()
		line := s.describe(r.Guest, f)
		switch {
		case r.Reason != "":
			line.State, line.SetAsideMs, line.Detail = api.DiskSetAside, r.AtMs, "because "+r.Reason
		case f.State == diskmark.Unmarked:
			continue // another file has taken the image's place
		default:
			line.State, line.Detail = api.DiskRemoved, "no guest has this disk any more"
		}
		list = append(list, line)
	}
	return list, err
}
