package disks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
)

// checkServer returns a refusal unless host is a server.
func (s *Service) checkServer(host string) error {
	if servers := s.Config.Current().Servers(); !slices.Contains(servers, host) {
		return api.Refusef(replicated.NotFound,
			"no server is named %.80q: want %s", host, strings.Join(servers, " or "))
	}
	return nil
}

// result returns the response to a request, given the text that describes its effect.
func result(dryRun bool, text string) string {
	if dryRun {
		return api.DryRunText(text)
	}
	return text
}

// Copies returns the replica and the images from which Restore can restore a guest.
func (s *Service) Copies(ctx context.Context, guest string) (list []api.Copy, _ error) {
	g, known := s.Cluster.NewestState(ctx).Guests[guest]
	if !known {
		return nil, nil
	}
	add := func(host string, atMs, bytes int64, parts ...string) {
		name := api.NewCopyName(parts...)
		n := slices.IndexFunc(list, func(c api.Copy) bool { return c.Name == name })
		if n < 0 {
			n, list = len(list), append(list, api.Copy{Name: name, Guests: []string{guest}, Hosts: []string{host}})
		}
		list[n].AtMs, list[n].Bytes = max(list[n].AtMs, atMs), list[n].Bytes+bytes
	}
	if g.Replica.InSync { // AtMs is when it came into sync, and its data is newer
		add(g.Replica.Host, 0, 0, api.FromReplica)
	} else if g.Replica.Consistent {
		add(g.Replica.Host, g.Replica.AtMs, 0, api.FromReplica)
	}
	images, err := s.list(ctx, api.ListDisksRequest{Guest: guest})
	for _, i := range images {
		switch i.State {
		case api.DiskSetAside:
			add(i.Host, i.ModifiedMs, i.Bytes, api.FromDisks, i.Host, i.Path)
		case api.DiskInSync:
			add(i.Host, i.ModifiedMs, 0, api.FromReplica)
		case api.DiskOutdated, api.DiskDiverged, api.DiskChanged, api.DiskUnmarked:
			if i.State != api.DiskOutdated || !g.Replica.Consistent || i.Host != g.Replica.Host {
				add(i.Host, i.ModifiedMs, i.Bytes, api.FromDisks, i.Host)
			}
		}
	}
	return list, err
}

// Restore handles api.Restore for a copy that is no backup. The guest must have no instance.
func (s *Service) Restore(ctx context.Context, by api.Caller, r api.BackupRequest, send func(api.Progress)) error {
	state, err := s.Cluster.StateForRequest(ctx)
	if err != nil {
		return err
	}
	g, known := state.Guests[r.Guest]
	c := replicated.Command{
		Version: replicated.CommandVersion,
		By:      by.Requester(),
	}
	kind, selector := r.Copy.Split()
	host, source, _ := strings.Cut(selector, ":")
	there := api.PeerDiskRequest{User: by.Name, Guest: r.Guest, Disk: r.Disk, DryRun: r.DryRun}
	switch adopt := (&replicated.AdoptDisks{Guest: r.Guest, Host: host}); {
	case r.Copy == api.FromReplica:
		c.UseReplica = &replicated.UseReplica{Guest: r.Guest}
	case kind == api.FromDisks && host != "":
		c.AdoptDisks, there.File = adopt, source
	case kind == api.FromImage && source != "":
		c.AdoptDisks, there.Image = adopt, source
	default:
		return api.Refusef(replicated.Malformed,
			"%.200q names no copy: `bumpless restore %.80s` lists them", r.Copy, r.Guest)
	}
	if r.Off && g.WantRunning {
		return api.Refusef(replicated.MayStillRun, "guest %s would start: run `bumpless guest stop %[1]s` first", g.Name)
	}
	onlyShared := known && !g.LocalDisk && c.AdoptDisks != nil // the cluster state has nothing about such disks
	if refused := replicated.Check(state, c).Err(); refused != nil && !onlyShared {
		return cluster.Refusal(refused)
	}
	text := fmt.Sprintf("guest %s continues with the replica on host %s", g.Name, g.Replica.Host)
	if err := api.ForbidCancel(ctx, "it has begun to replace the data"); err != nil {
		return err
	}
	if c.AdoptDisks != nil {
		text, err = fmt.Sprintf("guest %s continues with the images on host %s", g.Name, host), s.checkServer(host)
		if err == nil && host == s.Self {
			err = s.adoptHere(ctx, by, there, send)
		} else if err == nil {
			err = api.PeerAdoptDisks.Call(ctx, s.Cluster.Peer(host), there, send)
		}
	} else if !g.Replica.InSync {
		text += ", which has its disks as they were at " + time.UnixMilli(g.Replica.AtMs).Format(time.DateTime+" MST")
	}
	if err == nil && !r.DryRun && !onlyShared {
		err = s.Cluster.Submit(ctx, c)
	}
	if err != nil {
		return err
	}
	if !onlyShared {
		text += "; its images on other servers are set aside before they are replaced"
	}
	if !g.WantRunning {
		text += fmt.Sprintf("; `bumpless guest start %s` starts it", g.Name)
	}
	send(api.Progress{Text: result(r.DryRun, text), Final: true})
	return nil
}

// userOf returns the name of the user for whom the caller sends r.
func userOf(caller api.Caller, r api.PeerDiskRequest) string {
	if caller.IsHost() {
		return fmt.Sprintf("%.64s via %s", r.User, caller.Name)
	}
	return r.User
}

// refuseIfBusy turns the error about an image that is in use into a refusal.
func (s *Service) refuseIfBusy(err error) error {
	if errors.Is(err, diskmark.ErrBusy) {
		return api.Refusef(replicated.Busy, "host %s: %v", s.Self, err)
	}
	return err
}

// guest returns the state and the definition of the named guest.
func (s *Service) guest(ctx context.Context, name string) (replicated.Guest, config.Guest, error) {
	g, known := s.Cluster.NewestState(ctx).Guests[name]
	if !known {
		return g, config.Guest{}, cluster.Refusal(replicated.UnknownGuest(name))
	}
	defined, err := s.Config.Current().ParseGuest("definition", []byte(g.Definition), nil)
	return g, defined, err
}

func (s *Service) imageOf(d config.Disk) diskmark.Image {
	return s.store().Image(vm.Disk{Path: d.Path, Format: d.Format, SizeMiB: d.SizeMiB})
}

// adoptHere handles api.PeerAdoptDisks. It checks that this host's files can be the guest's disks, and puts the
// requested one in place.
func (s *Service) adoptHere(ctx context.Context, by api.Caller, r api.PeerDiskRequest, send func(api.Progress)) error {
	g, defined, err := s.guest(ctx, r.Guest)
	if err != nil {
		return err
	}
	disks := writable(defined)
	replaced, err := diskToReplace(disks, r, func(d config.Disk) []string {
		return s.imageOf(d).SetAsideFiles()
	})
	if err != nil {
		return err
	}
	// A guest whose shared image is not marked keeps trying to start here.
	for host := range g.MayRun {
		if replaced >= 0 || host != s.Self {
			return api.Refusef(replicated.MayStillRun,
				"guest %s may still run on host %s: run `bumpless guest stop %[1]s` first", g.Name, host)
		}
	}
	if !r.DryRun {
		if err := s.Release(ctx, g.Name); err != nil {
			return err
		}
	}
	defer s.lock(g.Name)()
	var sources []string
	for n, d := range disks {
		source, path := "", d.Path
		switch {
		case n == replaced && r.Image != "":
			sources = append(sources, fmt.Sprintf("%s from image %s", d.Path, r.Image))
			continue
		case n == replaced:
			source, path = " from "+r.File, r.File
		case d.Kind == config.DiskLocal:
			state, _ := stateOf(s.imageOf(d).Inspect(), s.want(g))
			source = fmt.Sprintf(" (%s until now)", state)
		}
		if err := s.checkAdoptable(d, path); err != nil {
			return api.Refusef(replicated.Malformed, "%s on host %s cannot be a disk of guest %s: %v", path, s.Self,
				g.Name, err)
		}
		sources = append(sources, d.Path+source)
	}
	send(api.Progress{Text: fmt.Sprintf("host %s can use %s", s.Self, strings.Join(sources, " and "))})
	reason := userOf(by, r) + " has restored other data"
	if replaced >= 0 && r.Image != "" {
		d := disks[replaced]
		d.Image = r.Image
		err = s.Images.Recreate(ctx, d, g.Name, reason, r.DryRun, send)
	} else if replaced >= 0 && !r.DryRun {
		err = s.imageOf(disks[replaced]).Replace(r.File, g.Name, reason)
	}
	for _, d := range disks {
		if err == nil && !r.DryRun && d.Kind == config.DiskShared {
			err = s.markShared(d.Path, g.Name)
		}
	}
	return s.refuseIfBusy(err)
}

// diskToReplace returns the index of the disk that r replaces by an uploaded image or by a file that was set aside, or
// -1. setAside returns such files of a disk.
func diskToReplace(disks []config.Disk, r api.PeerDiskRequest, setAside func(config.Disk) []string) (int, error) {
	var paths []string
	for n, d := range disks {
		if r.Image == "" && slices.Contains(setAside(d), r.File) ||
			r.Image != "" && r.File == "" && (d.Path == r.Disk || r.Disk == "" && len(disks) == 1) {
			return n, nil
		}
		paths = append(paths, d.Path)
	}
	switch {
	case len(disks) == 0:
		return -1, api.Refusef(replicated.NotFound, "guest %s has no writable image", r.Guest)
	case r.Image != "" && r.File != "", r.Image == "" && r.Disk != "":
		return -1, api.Refusef(replicated.Malformed, "--disk is only for an uploaded image")
	case r.Image != "":
		return -1, api.Refusef(replicated.Malformed, "name the disk to replace with --disk: want %s",
			strings.Join(paths, " or "))
	case r.File != "":
		return -1, api.Refusef(replicated.NotFound, "%.200q was not set aside from a disk of guest %s on that host: "+
			"see `bumpless restore %[2]s`", r.File, r.Guest)
	}
	return -1, nil
}

// checkAdoptable returns an error unless the guest could start on the file at path as its disk d.
func (s *Service) checkAdoptable(d config.Disk, path string) error {
	file := vm.Disk{Path: path, Format: d.Format}
	size, err := vm.ImageBytes(path, d.Format)
	if errors.Is(err, os.ErrNotExist) {
		return errors.New("it does not exist; put the image there, or choose another copy")
	} else if err != nil {
		return err
	}
	found := vm.CheckNewDisks(vm.Spec{Disks: []vm.Disk{file}})
	if problems := slices.Concat(found.InUse, found.Format); len(problems) > 0 {
		return errors.New(problems[0])
	}
	image := s.store().Image(file)
	switch {
	case image.Inspect().State == diskmark.Incomplete, hasUndo(image) && path != d.Path:
		return errors.New("it is an unfinished copy")
	case d.Kind == config.DiskLocal && size > int64(d.SizeMiB)<<20:
		return fmt.Errorf("it has %d bytes, but size_mib is %d; enlarge the disk with `bumpless guest resize` first",
			size, d.SizeMiB)
	}
	return nil
}

// setAside sets the file aside if it keeps this host from receiving a guest's local disk. Bumpless does not delete such
// a file at once, because it does not know its content.
func (s *Service) setAside(ctx context.Context, r api.PeerDiskRequest) (string, error) {
	state := s.Cluster.NewestState(ctx)
	for _, name := range slices.Sorted(maps.Keys(state.Guests)) {
		g := state.Guests[name]
		if _, has := g.Disks.Find(r.File); !has || g.DiskHost == s.Self || g.DiskHost == "" {
			continue
		}
		defer s.lock(name)()
		image := s.store().Image(vm.Disk{Path: r.File})
		if image.InTheWay(s.want(g)) == nil {
			break
		}
		text := fmt.Sprintf("%s on host %s is in the way of guest %s, and is only set aside", r.File, s.Self, name)
		if r.DryRun {
			return text, nil
		}
		aside, err := image.SetAside(name, "it was in the way, and "+r.User+" has requested that")
		return text + " as " + aside.Path, err
	}
	return "", api.Refusef(replicated.NotFound, "%.200q on host %s was neither set aside nor left by a removed guest, "+
		"and is in no replica's way: see `bumpless disk list`", r.File, s.Self)
}

// delete handles api.DeleteDisk.
func (s *Service) delete(ctx context.Context, by api.Caller, r api.DeleteDiskRequest) (api.Accepted, error) {
	if err := s.checkServer(r.Host); err != nil {
		return api.Accepted{}, err
	}
	there := api.PeerDiskRequest{User: by.Name, File: r.File, DryRun: r.DryRun}
	if r.Host == s.Self {
		return s.deleteHere(ctx, by, there)
	}
	return api.PeerDeleteDisk.Call(ctx, s.Cluster.Peer(r.Host), there)
}

// deleteHere handles api.PeerDeleteDisk.
func (s *Service) deleteHere(ctx context.Context, by api.Caller, r api.PeerDiskRequest) (api.Accepted, error) {
	r.User = userOf(by, r)
	text, err := s.deleteFile(ctx, r)
	return api.Accepted{Text: result(r.DryRun, text)}, s.refuseIfBusy(err)
}

// deleteFile deletes a file whose data was given up, or sets aside one that is in the way.
func (s *Service) deleteFile(ctx context.Context, r api.PeerDiskRequest) (string, error) {
	list, _ := s.givenUp() // a file whose entry cannot be read is not listed
	n := slices.IndexFunc(list, func(i api.DiskImage) bool { return i.Path == r.File })
	if n < 0 {
		return s.setAside(ctx, r)
	}
	text := fmt.Sprintf("%s on host %s, with %d MiB of guest %s's data, is deleted", r.File, s.Self,
		(list[n].Bytes+1<<20-1)>>20, list[n].Guest)
	if blockDevice(r.File) != nil {
		text = fmt.Sprintf("block device %s on host %s is no longer listed; its data stays", r.File, s.Self)
	}
	if r.DryRun {
		return text, nil
	}
	s.Log.Warn("deleting data that was given up", "path", r.File, "guest", list[n].Guest, "user", r.User)
	return text, s.store().Image(vm.Disk{Path: r.File}).Delete()
}
