//go:build linux

package diskimage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
)

// Service handles the disk image API, for users and for other hosts.
type Service struct {
	*Store
	Self   string
	Config *config.Live
	Peer   func(host string) *rpc.Client
}

// NewService returns the Service of the named host, which keeps its images below state_dir.
func NewService(cfg *config.Live, self string, peer func(host string) *rpc.Client) *Service {
	return &Service{
		Store:  &Store{Dir: filepath.Join(cfg.Current().StateDir, "images")},
		Self:   self,
		Config: cfg,
		Peer:   peer,
	}
}

// listTimeout is the timeout for fetching another host's list of images.
const listTimeout = 5 * time.Second

// Images handles api.ListImages.
func (s *Service) Images(ctx context.Context, r api.ImagesRequest) ([]api.Image, error) {
	list, err := s.List()
	for n := range list {
		list[n].Hosts = []string{s.Self}
	}
	if err != nil || r.Local {
		return list, err
	}
	for _, host := range s.Config.Current().Servers() {
		if host == s.Self {
			continue
		}
		theirs, err := s.listOf(ctx, host)
		if err != nil {
			continue // an unreachable server is simply absent from Hosts
		}
		for _, i := range theirs {
			n := slices.IndexFunc(list, func(o api.Image) bool { return o.Name == i.Name && o.SHA256 == i.SHA256 })
			if n < 0 {
				i.Hosts, n = nil, len(list)
				list = append(list, i)
			}
			list[n].Hosts = append(list[n].Hosts, host)
		}
	}
	slices.SortFunc(list, func(a, b api.Image) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}

func (s *Service) listOf(ctx context.Context, host string) ([]api.Image, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	return api.ListImages.Call(ctx, s.Peer(host), api.ImagesRequest{Local: true})
}

// TakeImage handles api.UploadImage.
func (s *Service) TakeImage(_ context.Context, _ api.Caller, i api.Image) (func(io.ReadWriteCloser), error) {
	if !slices.Contains(s.Config.Current().Servers(), s.Self) {
		return nil, api.Refusef("not-in-service",
			"host %s runs no guests and stores no images: send the request to a server", s.Self)
	}
	return s.Take(i)
}

// everySecond returns a byte-count callback that reports progress at most once a second, and at the end of the file.
func everySecond(l api.Progress, progress func(api.Progress)) func(int64) {
	var last time.Time
	return func(bytes int64) {
		if time.Since(last) >= time.Second || bytes == l.Total {
			last, l.Bytes = time.Now(), bytes
			progress(l)
		}
	}
}

// verify returns an error unless the image's file still has its hash.
func (s *Service) verify(i api.Image, progress func(api.Progress)) error {
	got, err := Hash(s.Path(i),
		everySecond(api.Progress{Host: s.Self, Text: "verify the image", Total: i.Bytes}, progress))
	if err == nil && got != i.SHA256 {
		err = fmt.Errorf("image %s is damaged on host %s: run `bumpless disk delete %[1]s`, and upload it again", i.Name,
			s.Self)
	}
	return err
}

// remove handles api.RemoveImage. A failure on one server does not stop the others.
func (s *Service) remove(ctx context.Context, r api.ImageRequest) (api.Accepted, error) {
	all, err := s.Images(ctx, api.ImagesRequest{Local: r.Local})
	if err != nil {
		return api.Accepted{}, err
	}
	n := slices.IndexFunc(all, func(i api.Image) bool { return i.Name == r.Image })
	if n < 0 {
		return api.Accepted{}, api.Refusef("not-found",
			"no server has an image %.80q: see `bumpless disk list`", r.Image)
	}
	text := fmt.Sprintf("image %s is deleted on %s", r.Image, strings.Join(all[n].Hosts, " and "))
	if r.DryRun {
		return api.Accepted{Text: api.DryRunText(text)}, nil
	}
	var errs []error
	for _, host := range all[n].Hosts {
		if host == s.Self {
			err = s.Remove(r.Image)
		} else {
			_, err = api.RemoveImage.Call(ctx, s.Peer(host), api.ImageRequest{Image: r.Image, Local: true})
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("host %s: %w", host, err))
		}
	}
	return api.Accepted{Text: text}, errors.Join(errs...)
}

// copyToServers handles api.CopyImage. It copies an image to each server that lacks it, one server at a time.
func (s *Service) copyToServers(ctx context.Context, _ api.Caller, r api.ImageRequest,
	progress func(api.Progress)) error {
	i, err := s.Get(r.Image)
	if err != nil {
		return err
	}
	var errs []error
	for _, host := range s.Config.Current().Servers() {
		errs = append(errs, s.supply(ctx, host, i, r.DryRun, progress))
	}
	return errors.Join(errs...)
}

// supply copies an image of this host to a server that lacks it.
func (s *Service) supply(
	ctx context.Context, host string, i api.Image, dryRun bool, progress func(api.Progress),
) error {
	if host == s.Self {
		return nil
	}
	theirs, err := s.listOf(ctx, host)
	switch {
	case err != nil:
	case slices.ContainsFunc(theirs, func(o api.Image) bool { return o.Name == i.Name && o.SHA256 == i.SHA256 }):
	case dryRun:
		progress(api.Progress{Host: host, Text: "would receive image " + i.Name})
	default:
		err = s.copyTo(ctx, host, i, progress)
	}
	if err != nil {
		return fmt.Errorf("host %s has no image %s yet: %w; repeat the command to resume the transfer",
			host, i.Name, err)
	}
	return nil
}

// copyTo sends an image to a host, using only the LAN's spare bandwidth.
func (s *Service) copyTo(ctx context.Context, host string, i api.Image, progress func(api.Progress)) error {
	at, known := s.Config.Current().Host(host)
	if !known {
		return fmt.Errorf("the destination is not in this host's configuration")
	}
	to, err := rpc.OpenOverLAN(ctx, s.Peer(host), api.UploadImage, i, len(at.Addresses()))
	if err != nil {
		return err
	}
	defer to.Close()
	defer context.AfterFunc(ctx, func() { _ = to.Close() })()
	pacer := rpc.Pace(to.Socket, at, s.Config.Current().Links)
	defer pacer.Close()
	return Send(to, i, s.Path(i),
		everySecond(api.Progress{Host: host, Text: "receive the image", Total: i.Bytes}, progress))
}
