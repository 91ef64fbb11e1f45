//go:build linux

package diskimage

import (
	"cmp"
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
	"bumpless/appliance/host/background"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/importer"
)

// createDisks handles api.CreateDisks. It creates a new guest's disks from their images on the host where the guest
// will first start. That is the guest's preferred host, or otherwise this host. It creates read-only disks on every
// server.
func (s *Service) createDisks(ctx context.Context, _ api.Caller, r api.ImageRequest,
	progress func(api.Progress)) error {
	site := s.Config.Current()
	g, err := site.ParseGuest("definition", []byte(r.Definition), nil)
	if err != nil {
		return api.Refusef("malformed", "%v", err)
	}
	if g.PreferredHost == "" && !slices.Contains(site.Servers(), s.Self) {
		return api.Refusef("missing-prerequisite",
			"host %s runs no guests: set preferred_host, or send the request to a server", s.Self)
	}
	g.PreferredHost = cmp.Or(g.PreferredHost, s.Self)
	for _, host := range site.Servers() {
		disks := slices.DeleteFunc(slices.Clone(g.Disks), func(d config.Disk) bool {
			return d.Image == "" || host != g.PreferredHost && !d.ReadOnly()
		})
		switch {
		case len(disks) == 0:
		case host == s.Self:
			for _, d := range disks {
				if err := s.makeDisk(ctx, g.Name, d, r, progress); err != nil {
					return err
				}
			}
		case !r.Local:
			for _, d := range disks {
				if i, err := s.Get(d.Image); err == nil { // otherwise only that host may have the image
					if err := s.supply(ctx, host, i, r.DryRun, progress); err != nil {
						return err
					}
				}
			}
			there := r
			there.Definition, there.Local = string(g.YAML()), true
			if err := api.CreateDisks.Call(ctx, s.Peer(host), there, progress); err != nil {
				return err
			}
		}
	}
	return nil
}

// isLeftover reports whether path is an uploaded disk that no guest uses.
func (s *Service) isLeftover(path string) bool {
	site, path := s.Config.Current(), filepath.Clean(path)
	return filepath.Dir(path) == site.DiskDir() && !slices.ContainsFunc(site.Guests, func(g config.Guest) bool {
		return slices.ContainsFunc(g.Disks, func(d config.Disk) bool { return filepath.Clean(d.Path) == path })
	})
}

// isCopyOf reports whether the disk exists with the content of the image, as after an interrupted `guest add`.
func (s *Service) isCopyOf(ctx context.Context, d config.Disk, i api.Image) bool {
	if format, err := importer.ImageFormat(d.Path); err != nil || format != d.Format {
		return false
	}
	return imageTool(ctx, [][]string{{"compare", "-q", "-f", i.Format, "-F", d.Format, s.Path(i), d.Path}}) == nil
}

// makeDisk creates a disk of a new guest from its image.
func (s *Service) makeDisk(ctx context.Context, guest string, d config.Disk, r api.ImageRequest,
	progress func(api.Progress)) error {
	if err := s.Config.Current().CheckDiskPath(d.Path); err != nil {
		return api.Refusef("not-allowed", "host %s: disk %v", s.Self, err)
	}
	i, err := s.Get(d.Image)
	if err != nil {
		return err
	}
	if err := s.checkSource(i); err != nil {
		return err
	}
	switch {
	case !exists(d.Path):
	case !s.isLeftover(d.Path):
		return api.Refusef("already-exists",
			"disk %s already exists on host %s: remove it, or leave `image` out to use the existing disk", d.Path,
			s.Self)
	case s.isCopyOf(ctx, d, i):
		if r.DryRun {
			return nil
		}
		return s.imageOf(d, 0).Unmark()
	case !r.Replace:
		return api.Refusef("already-exists", "disk %s on host %s has the data of a removed guest: "+
			"pass --replace-disks to set it aside, or give the new guest another name", d.Path, s.Self)
	}
	return s.Recreate(ctx, d, guest, "a new guest's disk has replaced it", r.DryRun, progress)
}

// checkSource returns a refusal unless qemu-img may read the image in its declared format.
func (s *Service) checkSource(i api.Image) error {
	if format, err := importer.ImageFormat(s.Path(i)); err != nil || format != i.Format {
		return api.Refusef("malformed", "image %s is %s, but is declared as %s: %v", i.Name, format, i.Format, err)
	}
	return nil
}

func (s *Service) imageOf(d config.Disk, sizeMiB int) diskmark.Image {
	return diskmark.In(s.Config.Current().Site).Image(vm.Disk{Path: d.Path, Format: d.Format, SizeMiB: sizeMiB})
}

// Recreate creates the disk d as a full copy of d.Image, without a backing file. It sets aside any file at d.Path; see
// diskmark.Image.SetAside for guest and reason.
func (s *Service) Recreate(
	ctx context.Context, d config.Disk, guest, reason string, dryRun bool, progress func(api.Progress),
) error {
	i, err := s.Get(d.Image)
	if err != nil {
		return err
	}
	if err := s.checkSource(i); err != nil {
		return err
	}
	image := s.imageOf(d, max(d.SizeMiB, int(i.Bytes>>20)))
	if err := image.Fits(); err != nil {
		return api.Refusef("limit-exceeded", "disk %s on host %s: %v", d.Path, s.Self, err)
	}
	if dryRun {
		progress(api.Progress{Host: s.Self, Text: "would create a disk from an image of " + api.Size(i.Bytes)})
		return nil
	}
	if err := s.verify(i, progress); err != nil {
		return err
	}
	line := api.Progress{Host: s.Self, Text: "create the disk", Total: i.Bytes}
	progress(line)
	fresh, err := image.Scratch()
	if err != nil {
		return fmt.Errorf("create disk %s: %w", d.Path, err)
	}
	// Without -t, qemu-img does not flush the disk.
	steps := [][]string{{"convert", "-t", "writeback", "-f", i.Format, "-O", d.Format, s.Path(i), fresh}}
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
		err = image.Replace(fresh, guest, reason)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("create disk %s from image %s: %w", d.Path, i.Name, err), os.RemoveAll(fresh))
	}
	return nil
}

func imageTool(ctx context.Context, steps [][]string) error {
	for _, words := range steps {
		if out, err := background.Output(exec.CommandContext(ctx, "qemu-img", words...)); err != nil {
			return fmt.Errorf("qemu-img %s: %w: %.300s", words[0], err, out)
		}
	}
	return nil
}
