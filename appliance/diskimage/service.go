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

// imageStep performs this host's part of an image request.
type imageStep = func(context.Context, api.ImageRequest, func(api.ImageLine)) error

// onEachServer returns a handler for e that calls the function here on this host, and forwards e to the other servers
// that have the image. A failure on one server does not stop the others. phase names the step in a dry run.
func (s *Service) onEachServer(
	e api.Watch[api.ImageRequest, api.ImageLine], phase string, here imageStep,
) func(context.Context, api.Caller, api.ImageRequest, func(api.ImageLine)) error {
	return func(ctx context.Context, _ api.Caller, r api.ImageRequest, progress func(api.ImageLine)) error {
		if r.Local {
			err := here(ctx, r, progress)
			if err == nil {
				progress(api.ImageLine{Phase: "done", Final: true})
			}
			return err
		}
		all, err := s.Images(ctx, api.ImagesRequest{})
		if err != nil {
			return err
		}
		n := slices.IndexFunc(all, func(i api.Image) bool { return i.Name == r.Image })
		if n < 0 {
			return api.Refusef("not-found", "no server has an image %.80q: see `bumpless image list`", r.Image)
		}
		var errs []error
		for _, host := range all[n].Hosts {
			if r.DryRun {
				progress(api.ImageLine{Host: host, Phase: phase})
				continue
			}
			there := r
			there.Local = true
			if host == s.Self {
				err = here(ctx, there, progress)
			} else {
				err = e.Call(ctx, s.Peer(host), there, func(l api.ImageLine) {
					if !l.Final {
						progress(l)
					}
				})
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("host %s: %w", host, err))
			}
		}
		if err := errors.Join(errs...); err != nil {
			return err
		}
		progress(api.ImageLine{Phase: "done", Final: true})
		return nil
	}
}

// everySecond returns a byte-count callback that reports progress at most once a second, and at the end of the file.
func everySecond(l api.ImageLine, progress func(api.ImageLine)) func(int64) {
	var last time.Time
	return func(bytes int64) {
		if time.Since(last) >= time.Second || bytes == l.Total {
			last, l.Bytes = time.Now(), bytes
			progress(l)
		}
	}
}

func (s *Service) verify(_ context.Context, r api.ImageRequest, progress func(api.ImageLine)) error {
	i, err := s.Get(r.Image)
	if err != nil {
		return err
	}
	got, err := Hash(s.Path(i), everySecond(api.ImageLine{Host: s.Self, Phase: "verify", Total: i.Bytes}, progress))
	if err == nil && got != i.SHA256 {
		err = fmt.Errorf(
			"image %s is damaged on host %s: its file has the hash %s, want %s; remove it and add it again", i.Name,
			s.Self, got, i.SHA256)
	}
	return err
}

func (s *Service) remove(_ context.Context, r api.ImageRequest, progress func(api.ImageLine)) error {
	if r.DryRun {
		progress(api.ImageLine{Host: s.Self, Phase: "remove"})
		return nil
	}
	err := s.Remove(r.Image)
	if err == nil {
		progress(api.ImageLine{Host: s.Self, Phase: "remove"})
	}
	return err
}

// copyToServers handles api.CopyImage. It copies an image to each server that lacks it, one server at a time.
func (s *Service) copyToServers(ctx context.Context, _ api.Caller, r api.ImageRequest,
	progress func(api.ImageLine)) error {
	i, err := s.Get(r.Image)
	if err != nil {
		return err
	}
	var errs []error
	for _, host := range s.Config.Current().Servers() {
		if host == s.Self || r.To != "" && host != r.To {
			continue
		}
		theirs, err := s.listOf(ctx, host)
		has := slices.ContainsFunc(theirs, func(o api.Image) bool { return o.Name == i.Name && o.SHA256 == i.SHA256 })
		if err == nil && !has && r.DryRun {
			progress(api.ImageLine{Host: host, Phase: "copy", Total: i.Bytes})
		} else if err == nil && !has {
			err = s.copyTo(ctx, host, i, progress)
		}
		if err != nil {
			errs = append(errs,
				fmt.Errorf("host %s has no image %s yet: %w; run `bumpless image copy %s` to resume the transfer", host,
					i.Name, err, i.Name))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	progress(api.ImageLine{Phase: "done", Final: true})
	return nil
}

// copyTo sends an image to a host, using only the LAN's spare bandwidth.
func (s *Service) copyTo(ctx context.Context, host string, i api.Image, progress func(api.ImageLine)) error {
	at, known := s.Config.Current().Host(host)
	if !known {
		return fmt.Errorf("the destination is not in this host's configuration")
	}
	to, err := rpc.OpenOverLAN(ctx, s.Peer(host), api.UploadImage, i, len(at.Addresses()))
	if err != nil {
		return err
	}
	defer to.Close()
	defer context.AfterFunc(ctx, func() { _ = to.Close() })() // abort the transfer if the client disconnects
	pacer := rpc.Pace(to.Socket, at, s.Config.Current().Links)
	defer pacer.Close()
	return Send(to, i, s.Path(i), everySecond(api.ImageLine{Host: host, Phase: "copy", Total: i.Bytes}, progress))
}
