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

// createDisks handles api.CreateDisks. It creates a new guest's disks from their images on the host where the guest
// will first start. That is the guest's preferred host, or otherwise this host.
func (s *Service) createDisks(ctx context.Context, _ api.Caller, r api.ImageRequest,
	progress func(api.ImageLine)) error {
	g, err := s.Config.Current().ParseGuest("definition", []byte(r.Definition), nil)
	if err != nil {
		return refuse("malformed", "%v", err)
	}
	host := g.PreferredHost
	if host == "" && slices.Contains(s.Config.Current().Servers(), s.Self) {
		host = s.Self
	}
	if host == "" {
		return refuse("missing-prerequisite",
			"host %s runs no guests: set preferred_host, or send the request to a server", s.Self)
	}
	if host != s.Self && !r.Local {
		r.Local = true
		return api.CreateDisks.Call(ctx, s.Peer(host), r, progress)
	}
	for _, d := range g.Disks {
		if d.Image == "" {
			continue
		}
		if err := s.makeDisk(ctx, d, r.DryRun, progress); err != nil {
			return err
		}
	}
	progress(api.ImageLine{Phase: "done", Final: true})
	return nil
}

// makeDisk creates a disk as a full copy of its image. The disk has no backing file, so a move transfers all its data.
func (s *Service) makeDisk(ctx context.Context, d config.Disk, dryRun bool, progress func(api.ImageLine)) error {
	i, err := s.Get(d.Image)
	if err != nil {
		return err
	}
	if format, err := importer.ImageFormat(s.Path(i)); err != nil || format != i.Format {
		return refuse("malformed", "image %s is %s, but is declared as %s: %v", i.Name, format, i.Format, err)
	}
	if exists(d.Path) {
		return refuse("already-exists",
			"disk %s already exists on host %s: remove it, or leave `image` out to use the existing disk", d.Path,
			s.Self)
	}
	if err := vm.Fits(vm.Disk{Path: d.Path, SizeMiB: max(d.SizeMiB, int(i.Bytes>>20))}); err != nil {
		return refuse("limit-exceeded", "disk %s on host %s: %v", d.Path, s.Self, err)
	}
	line := api.ImageLine{Host: s.Self, Phase: "make", Total: i.Bytes}
	if progress(line); dryRun {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(d.Path), 0o700); err != nil {
		return fmt.Errorf("create disk %s: %w", d.Path, err)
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
				progress(line)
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
		return errors.Join(fmt.Errorf("create disk %s from image %s: %w", d.Path, i.Name, err), os.RemoveAll(fresh))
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
