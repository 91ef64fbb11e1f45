package diskimage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/importer"
)

// use makes the disks of a new guest out of their images, on the host that the guest begins on:
// the preferred one, or the asked one.
func (s *Service) use(ctx context.Context, _ api.Caller, r api.ImageRequest, tell func(api.ImageLine)) error {
	g, err := s.Config.Current().ParseGuest("definition", []byte(r.Definition), nil)
	if err != nil {
		return refuse("malformed", "%v", err)
	}
	host := g.PreferredHost
	if host == "" && slices.Contains(s.Config.Current().Servers(), s.Self) {
		host = s.Self
	}
	if host == "" {
		return refuse("missing-prerequisite", "host %s runs no guests: say preferred_host, or ask a server", s.Self)
	}
	if host != s.Self && !r.Local {
		r.Local = true
		return api.CreateDisks.Call(ctx, s.Peer(host), r, tell)
	}
	for _, d := range g.Disks {
		if d.Image == "" {
			continue
		}
		if err := s.makeDisk(ctx, d, r.DryRun, tell); err != nil {
			return err
		}
	}
	tell(api.ImageLine{Phase: "done", Final: true})
	return nil
}

// makeDisk copies an image whole: the guest's disk needs no other file, so that moves take all of
// it along.
func (s *Service) makeDisk(ctx context.Context, d config.Disk, dryRun bool, tell func(api.ImageLine)) error {
	i, err := s.Get(d.Image)
	if err != nil {
		return err
	}
	if format, err := importer.ImageFormat(s.Path(i)); err != nil || format != i.Format {
		return refuse("malformed", "image %s is %s, and said to be %s: %v", i.Name, format, i.Format, err)
	}
	if exists(d.Path) {
		return refuse("already-exists", "disk %s is there already on host %s: remove it, or leave `image` out to go on with it", d.Path, s.Self)
	}
	if err := vm.Fits(vm.Disk{Path: d.Path, SizeMiB: max(d.SizeMiB, int(i.Bytes>>20))}); err != nil {
		return refuse("limit-exceeded", "disk %s on host %s: %v", d.Path, s.Self, err)
	}
	line := api.ImageLine{Host: s.Self, Phase: "make", Total: i.Bytes}
	if tell(line); dryRun {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(d.Path), 0o700); err != nil {
		return fmt.Errorf("make disk %s: %w", d.Path, err)
	}
	fresh := d.Path + ".new"
	steps := [][]string{{"convert", "-f", i.Format, "-O", d.Format, s.Path(i), fresh}}
	if d.SizeMiB > 0 {
		steps = append(steps, []string{"resize", "-q", "-f", d.Format, fresh, fmt.Sprintf("%dM", d.SizeMiB)})
	}
	ended := make(chan error, 1)
	go func() { ended <- imageTool(ctx, steps) }()
	for ticker := time.NewTicker(time.Second); ; {
		select {
		case <-ticker.C:
			if info, err := os.Stat(fresh); err == nil {
				line.Bytes = min(info.Size(), i.Bytes)
				tell(line)
			}
			continue
		case err = <-ended:
		}
		ticker.Stop()
		break
	}
	if err == nil {
		err = os.Rename(fresh, d.Path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("make disk %s of image %s: %w", d.Path, i.Name, err), os.RemoveAll(fresh))
	}
	return nil
}

func imageTool(ctx context.Context, steps [][]string) error {
	for _, words := range steps {
		if out, err := exec.CommandContext(ctx, "qemu-img", words...).CombinedOutput(); err != nil {
			return fmt.Errorf("qemu-img %s: %w: %.300s", words[0], err, out)
		}
	}
	return nil
}
