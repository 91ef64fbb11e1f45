package disks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/diskmark"
	"bumpless/ha/replicated"
)

// forward has the request's host perform its part of the named endpoint. It returns that host's summary.
func (s *Service) forward(
	ctx context.Context, by api.Caller, route string, r api.DiskActionRequest, progress func(api.ImageLine),
) (text string, err error) {
	if servers := s.Config.Current().Servers(); !slices.Contains(servers, r.Host) {
		return "", api.Refusef(replicated.NotFound, "no server is named %.80q: want %s", r.Host,
			strings.Join(servers, " or "))
	}
	change := api.ChangeDisksRequest{DiskActionRequest: r, Route: route, User: by.Name}
	receive := func(l api.ImageLine) {
		if text = l.Text; !l.Final {
			progress(l)
		}
	}
	if r.Host == s.Self {
		err = s.change(ctx, by, change, receive)
	} else {
		err = api.PeerChangeDisks.Call(ctx, s.Cluster.Peer(r.Host), change, receive)
	}
	return text, err
}

// forwarded returns the handler of the named endpoint, which needs only the request's host.
func (s *Service) forwarded(
	route string,
) func(context.Context, api.Caller, api.DiskActionRequest) (api.Accepted, error) {
	return func(ctx context.Context, by api.Caller, r api.DiskActionRequest) (api.Accepted, error) {
		text, err := s.forward(ctx, by, route, r, func(api.ImageLine) {})
		return api.Accepted{Text: result(r, text)}, err
	}
}

// result returns the response to r, given the text that describes its effect.
func result(r api.DiskActionRequest, text string) string {
	if r.DryRun {
		return api.DryRunText(text)
	}
	return text
}

// adopt handles api.AdoptDisks.
func (s *Service) adopt(
	ctx context.Context, by api.Caller, r api.DiskActionRequest, progress func(api.ImageLine),
) error {
	state, err := s.Cluster.StateForRequest(ctx)
	if err != nil {
		return err
	}
	c := replicated.Command{
		Version:    replicated.CommandVersion,
		By:         replicated.Requester{Name: by.Name, Role: by.Role, AtMs: time.Now().UnixMilli()},
		AdoptDisks: &replicated.AdoptDisks{Guest: r.Guest, Host: r.Host, Reason: r.Reason},
	}
	g, known := state.Guests[r.Guest]
	onlyShared := known && !g.LocalDisk
	if refused := replicated.Check(state, c).Err(); refused != nil && !onlyShared {
		return cluster.Refusal(refused)
	}
	text, err := s.forward(ctx, by, api.AdoptDisks.Name, r, progress)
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
	progress(api.ImageLine{Phase: "done", Final: true, Text: result(r, text)})
	return nil
}

// change handles api.PeerChangeDisks.
func (s *Service) change(
	ctx context.Context, by api.Caller, r api.ChangeDisksRequest, progress func(api.ImageLine),
) error {
	if by.IsHost() {
		r.User = fmt.Sprintf("%.64s via %s", r.User, by.Name)
	}
	var text string
	var err error
	switch r.Route {
	case api.AdoptDisks.Name:
		text, err = s.prepareAdoption(ctx, r, progress)
	case api.SetDisksAside.Name:
		text, err = s.setAside(ctx, r)
	case api.DeleteDisk.Name:
		text, err = s.delete(r)
	default:
		err = api.Refusef(replicated.Malformed, "%.40q is not a request about disks", r.Route)
	}
	if errors.Is(err, diskmark.ErrBusy) {
		return api.Refusef("busy", "host %s: %v", s.Self, err)
	}
	if err == nil {
		progress(api.ImageLine{Host: s.Self, Phase: "done", Final: true, Text: text})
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

// prepareAdoption checks that this host's files can be the guest's disks, and puts the requested one in place.
func (s *Service) prepareAdoption(
	ctx context.Context, r api.ChangeDisksRequest, progress func(api.ImageLine),
) (string, error) {
	g, defined, err := s.guest(ctx, r.Guest)
	if err != nil {
		return "", err
	}
	disks := writable(defined)
	replaced, err := diskToReplace(disks, r.DiskActionRequest, func(d config.Disk) []string {
		return s.imageOf(d).SetAsideFiles()
	})
	if err != nil {
		return "", err
	}
	// A guest whose shared image is not marked keeps trying to start here.
	for host := range g.MayRun {
		if replaced >= 0 || host != s.Self {
			return "", api.Refusef(replicated.MayStillRun,
				"guest %s may still run on host %s: run `bumpless guest stop %[1]s` first", g.Name, host)
		}
	}
	if !r.DryRun {
		if err := s.Release(ctx, g.Name); err != nil {
			return "", err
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
			return "", api.Refusef(replicated.Malformed, "%s on host %s cannot be a disk of guest %s: %v", path, s.Self,
				g.Name, err)
		}
		sources = append(sources, d.Path+source)
	}
	text := fmt.Sprintf("guest %s continues on host %s with %s", g.Name, s.Self, strings.Join(sources, " and "))
	reason := r.User + " has replaced it with `disk adopt`"
	if replaced >= 0 && r.Image != "" {
		d := disks[replaced]
		d.Image = r.Image
		err = s.Images.Recreate(ctx, d, g.Name, reason, r.DryRun, progress)
	} else if replaced >= 0 && !r.DryRun {
		err = s.imageOf(disks[replaced]).Replace(r.File, g.Name, reason)
	}
	for _, d := range disks {
		if err == nil && !r.DryRun && d.Kind == config.DiskShared {
			err = s.markShared(d.Path, g.Name)
		}
	}
	return text, err
}

// diskToReplace returns the index of the disk that r replaces by an uploaded image or by a file that was set aside, or
// -1. setAside returns such files of a disk.
func diskToReplace(disks []config.Disk, r api.DiskActionRequest, setAside func(config.Disk) []string) (int, error) {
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
		return -1, api.Refusef(replicated.Malformed, "pass either --from, or --image with an optional --disk")
	case r.Image != "":
		return -1, api.Refusef(replicated.Malformed, "name the disk to replace with --disk: want %s",
			strings.Join(paths, " or "))
	case r.File != "":
		return -1, api.Refusef(replicated.NotFound, "%.200q was not set aside from a disk of guest %s on host %s: "+
			"see `bumpless disk list %[2]s`", r.File, r.Guest, r.Host)
	}
	return -1, nil
}

// checkAdoptable returns an error unless the guest could start on the file at path as its disk d.
func (s *Service) checkAdoptable(d config.Disk, path string) error {
	file := vm.Disk{Path: path, Format: d.Format}
	size, err := vm.ImageBytes(path, d.Format)
	if errors.Is(err, os.ErrNotExist) {
		return errors.New("it does not exist; put the image there, or pass --image or --from")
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

// setAside sets aside the files that keep this host from receiving the guest's local disks.
func (s *Service) setAside(ctx context.Context, r api.ChangeDisksRequest) (string, error) {
	g, defined, err := s.guest(ctx, r.Guest)
	if err != nil {
		return "", err
	}
	if g.DiskHost == s.Self || g.DiskHost == "" {
		return "", api.Refusef(replicated.NotAllowed,
			"no other host has the current data of a local disk of guest %s, so nothing on host %s is in its way",
			g.Name, s.Self)
	}
	defer s.lock(g.Name)()
	var texts []string
	for _, d := range defined.Disks {
		image := s.imageOf(d)
		if d.Kind != config.DiskLocal || image.InTheWay(s.want(g)) == nil {
			continue
		}
		text := fmt.Sprintf("%s on host %s is set aside", d.Path, s.Self)
		if !r.DryRun {
			aside, err := image.SetAside(g.Name, "it was in the way, and "+r.User+" has requested that")
			if err != nil {
				return "", err
			}
			text += " as " + aside.Path
		}
		texts = append(texts, text)
	}
	if len(texts) == 0 {
		return fmt.Sprintf("no file is in the way of guest %s on host %s", g.Name, s.Self), nil
	}
	return strings.Join(texts, "; "), nil
}

// delete deletes a file whose data was given up.
func (s *Service) delete(r api.ChangeDisksRequest) (string, error) {
	list, _ := s.givenUp() // a file whose record cannot be read is not listed
	n := slices.IndexFunc(list, func(i api.DiskImage) bool { return i.Path == r.File })
	if n < 0 {
		return "", api.Refusef(replicated.NotFound,
			"%.200q on host %s was neither set aside nor left by a removed guest: see `bumpless disk list`", r.File,
			s.Self)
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
