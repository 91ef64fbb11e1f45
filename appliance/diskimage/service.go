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

// Service answers people and other hosts about images.
type Service struct {
	*Store
	Self   string
	Config *config.Live
	Peer   func(host string) *rpc.Client
}

// NewService returns the Service of the named host, which keeps its images below state_dir.
func NewService(cfg *config.Live, self string, peer func(host string) *rpc.Client) *Service {
	return &Service{Store: &Store{Dir: filepath.Join(cfg.Current().StateDir, "images")}, Self: self, Config: cfg, Peer: peer}
}

// askWait is for another host's list.
const askWait = 5 * time.Second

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
			continue // who is missing in Hosts is seen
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
	ctx, cancel := context.WithTimeout(ctx, askWait)
	defer cancel()
	return api.ListImages.Call(ctx, s.Peer(host), api.ImagesRequest{Local: true})
}

// TakeImage handles api.UploadImage.
func (s *Service) TakeImage(_ context.Context, _ api.Caller, i api.Image) (func(io.ReadWriteCloser), error) {
	if !slices.Contains(s.Config.Current().Servers(), s.Self) {
		return nil, refuse("not-in-service", "host %s runs no guests and keeps no images: ask a server", s.Self)
	}
	return s.Take(i)
}

// imageStep does the work of a request on this host.
type imageStep = func(context.Context, api.ImageRequest, func(api.ImageLine)) error

// onEachServer returns a handler of e that runs here on this host and forwards e to the other servers that have the
// image. A failure on one server does not stop the others. phase names the step in a dry run.
func (s *Service) onEachServer(e api.Watch[api.ImageRequest, api.ImageLine], phase string, here imageStep) func(context.Context, api.Caller, api.ImageRequest, func(api.ImageLine)) error {
	return func(ctx context.Context, _ api.Caller, r api.ImageRequest, tell func(api.ImageLine)) error {
		if r.Local {
			err := here(ctx, r, tell)
			if err == nil {
				tell(api.ImageLine{Phase: "done", Final: true})
			}
			return err
		}
		all, err := s.Images(ctx, api.ImagesRequest{})
		if err != nil {
			return err
		}
		n := slices.IndexFunc(all, func(i api.Image) bool { return i.Name == r.Image })
		if n < 0 {
			return refuse("not-found", "no server has an image %.80q: see `bumpless image list`", r.Image)
		}
		var errs []error
		for _, host := range all[n].Hosts {
			if r.DryRun {
				tell(api.ImageLine{Host: host, Phase: phase})
				continue
			}
			there := r
			there.Local = true
			if host == s.Self {
				err = here(ctx, there, tell)
			} else {
				err = e.Call(ctx, s.Peer(host), there, func(l api.ImageLine) {
					if !l.Final {
						tell(l)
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
		tell(api.ImageLine{Phase: "done", Final: true})
		return nil
	}
}

// everySecond tells how far a file is, at most once a second and at its end.
func everySecond(l api.ImageLine, tell func(api.ImageLine)) func(int64) {
	var last time.Time
	return func(bytes int64) {
		if time.Since(last) >= time.Second || bytes == l.Total {
			last, l.Bytes = time.Now(), bytes
			tell(l)
		}
	}
}

func (s *Service) verify(_ context.Context, r api.ImageRequest, tell func(api.ImageLine)) error {
	i, err := s.Get(r.Image)
	if err != nil {
		return err
	}
	got, err := Hash(s.Path(i), everySecond(api.ImageLine{Host: s.Self, Phase: "verify", Total: i.Bytes}, tell))
	if err == nil && got != i.SHA256 {
		err = fmt.Errorf("image %s is damaged on host %s: its file has the hash %s, want %s; remove it and add it again", i.Name, s.Self, got, i.SHA256)
	}
	return err
}

func (s *Service) remove(_ context.Context, r api.ImageRequest, tell func(api.ImageLine)) error {
	if r.DryRun {
		tell(api.ImageLine{Host: s.Self, Phase: "remove"})
		return nil
	}
	err := s.Remove(r.Image)
	if err == nil {
		tell(api.ImageLine{Host: s.Self, Phase: "remove"})
	}
	return err
}

// copyAround the servers that lack the image, one after the other.
func (s *Service) copyAround(ctx context.Context, _ api.Caller, r api.ImageRequest, tell func(api.ImageLine)) error {
	i, err := s.Get(r.Image)
	if err != nil {
		return err
	}
	var errs []error
	for _, host := range s.Config.Current().Servers() {
		if host == s.Self {
			continue
		}
		theirs, err := s.listOf(ctx, host)
		has := slices.ContainsFunc(theirs, func(o api.Image) bool { return o.Name == i.Name && o.SHA256 == i.SHA256 })
		if err == nil && !has && r.DryRun {
			tell(api.ImageLine{Host: host, Phase: "copy", Total: i.Bytes})
		} else if err == nil && !has {
			err = s.copyTo(ctx, host, i, tell)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("host %s has no image %s yet: %w; `bumpless image copy %s` goes on where this stopped", host, i.Name, err, i.Name))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	tell(api.ImageLine{Phase: "done", Final: true})
	return nil
}

// copyTo a host, at the pace that its LAN has left.
func (s *Service) copyTo(ctx context.Context, host string, i api.Image, tell func(api.ImageLine)) error {
	at, known := s.Config.Current().Host(host)
	if !known {
		return fmt.Errorf("this host's site file does not have it")
	}
	to, err := rpc.OpenOverLAN(ctx, s.Peer(host), api.UploadImage, i, len(at.Addresses()))
	if err != nil {
		return err
	}
	defer to.Close()
	defer context.AfterFunc(ctx, func() { _ = to.Close() })() // whoever follows the copy has gone
	pacer := rpc.Pace(to.Socket, at, s.Config.Current().Links)
	defer pacer.Close()
	return Send(to, i, s.Path(i), everySecond(api.ImageLine{Host: host, Phase: "copy", Total: i.Bytes}, tell))
}
