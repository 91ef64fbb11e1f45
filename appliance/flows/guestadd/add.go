package guestadd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/host/input"
	"bumpless/appliance/storage/diskimage"
	"bumpless/appliance/vm/importer"
)

// Options control how new guests are added.
type Options struct {
	// Off adds the guests without starting them.
	Off    bool
	DryRun bool
	// ReplaceDisks sets aside the disks that a removed guest of the same name has left.
	ReplaceDisks bool
}

// Adder uploads disk images and adds guests.
type Adder struct {
	Options
	Conn  api.Conn
	Files input.Files
	// OnProgress reports the reading and sending of files, and the lines of the operations on images.
	OnProgress func(api.Progress)
	// OnAccepted reports the response to the request that has added the guests.
	OnAccepted func(api.Accepted) error
}

// Add checks the guests, uploads and creates their disks, and then adds all of them in one revision. kept is true if
// it has failed after an upload. The servers then keep the uploaded data for the next attempt.
func (a Adder) Add(ctx context.Context, guests []importer.Imported) (kept bool, err error) {
	var uploaded []string
	if slices.ContainsFunc(guests, func(m importer.Imported) bool { return m.Guest.HasImages() }) {
		check := a.Options
		check.DryRun = true
		if _, err := a.submit(ctx, guests, check); err != nil {
			return false, err
		}
		if uploaded, err = a.createDisks(ctx, guests); err != nil {
			return len(uploaded) > 0, err
		}
	}
	accepted, err := a.submit(ctx, guests, a.Options)
	if err != nil {
		return len(uploaded) > 0, err
	}
	return false, errors.Join(a.OnAccepted(accepted), a.dropImages(context.WithoutCancel(ctx), uploaded))
}

func (a Adder) submit(ctx context.Context, guests []importer.Imported, o Options) (api.Accepted, error) {
	r, err := addRequest(guests, o)
	if err != nil {
		return api.Accepted{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, api.CallTimeout)
	defer cancel()
	return api.AddGuest.Call(ctx, a.Conn, r)
}

// addRequest returns the request that adds the guests.
func addRequest(guests []importer.Imported, o Options) (api.GuestRequest, error) {
	var list []api.NewGuest
	for _, m := range guests {
		g := api.NewGuest{Definition: string(m.Guest.YAML()), File: "definition of guest " + m.Guest.Name}
		if len(m.Firmware) > 0 {
			var err error
			if g.Firmware, err = m.Firmware.Pack(); err != nil {
				return api.GuestRequest{}, err
			}
		}
		list = append(list, g)
	}
	return api.GuestRequest{
		Definition: list[0].Definition,
		File:       list[0].File,
		Firmware:   list[0].Firmware,
		More:       list[1:],
		Off:        o.Off,
		DryRun:     o.DryRun,
	}, nil
}

// createDisks uploads the guests' files as temporary images, and creates the disks from their images. It returns the
// names of the temporary images. It removes those names from the definitions, except in a dry run.
func (a Adder) createDisks(ctx context.Context, guests []importer.Imported) (uploaded []string, err error) {
	for _, m := range guests {
		if !m.Guest.HasImages() || a.DryRun && len(m.Copies) > 0 {
			continue
		}
		for _, c := range m.Copies {
			d := &m.Guest.Disks[c.Disk]
			if d.Image, err = a.uploadDisk(ctx, c.From); err != nil {
				return uploaded, err
			}
			if !slices.Contains(uploaded, d.Image) {
				uploaded = append(uploaded, d.Image)
			}
		}
		r := api.ImageRequest{Definition: string(m.Guest.YAML()), Replace: a.ReplaceDisks, DryRun: a.DryRun}
		if err := api.CreateDisks.Call(ctx, a.Conn, r, a.OnProgress); err != nil {
			return uploaded, err
		}
		for _, c := range m.Copies {
			m.Guest.Disks[c.Disk].Image = ""
		}
	}
	return uploaded, nil
}

// uploadDisk uploads a file as a temporary image, and returns its name. The name comes from the content, so that a
// repeated command resumes the upload, and two guests with the same image need only one.
func (a Adder) uploadDisk(ctx context.Context, path string) (string, error) {
	i, err := a.DescribeImage(path, "")
	if err != nil {
		return "", err
	}
	i.Name = "upload-" + i.SHA256[:16]
	return i.Name, a.SendImage(ctx, i, path)
}

// dropImages removes temporary images.
func (a Adder) dropImages(ctx context.Context, names []string) (err error) {
	for _, name := range names {
		ctx, cancel := context.WithTimeout(ctx, api.CallTimeout)
		_, failed := api.RemoveImage.Call(ctx, a.Conn, api.ImageRequest{Image: name})
		cancel()
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("the guests were added, but the temporary image %s remains: %w; "+
				"run `bumpless disk delete %[1]s`", name, failed))
		}
	}
	return err
}

// DescribeImage returns the name, size, format and SHA-256 hash of the image file at path. The default name is the
// file's name without its extension.
func (a Adder) DescribeImage(path, name string) (api.Image, error) {
	if _, regular := a.Files.Exists(path); !regular {
		return api.Image{}, api.Misuse("%s is not a readable file", path)
	}
	f, err := a.Files.Open(path)
	if err != nil {
		return api.Image{}, api.Misuse("%v", err)
	}
	defer f.Close()
	i := api.Image{
		Bytes: f.Size(),
		Name:  cmp.Or(name, strings.ToLower(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)))),
	}
	if i.Format, err = importer.FormatOf(f); err != nil {
		return i, api.Misuse("%v", err)
	}
	i.SHA256, err = diskimage.HashOf(f, a.transfer("read", path, i))
	return i, err
}

// SendImage uploads the file at path to the host as the image i.
func (a Adder) SendImage(ctx context.Context, i api.Image, path string) error {
	f, err := a.Files.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	opening, cancel := context.WithTimeout(ctx, api.CallTimeout)
	defer cancel()
	to, err := api.UploadImage.Open(opening, a.Conn, i)
	if err != nil {
		return err
	}
	defer to.Close()
	defer context.AfterFunc(ctx, func() { _ = to.Close() })() // aborts the upload
	return diskimage.SendFrom(to, i, f, a.transfer("send", path, i))
}

// transfer returns a function that reports how many bytes of the image at path are done. verb names the step.
func (a Adder) transfer(verb, path string, i api.Image) func(bytes int64) {
	return func(bytes int64) {
		a.OnProgress(api.Progress{Text: verb + " " + filepath.Base(path), Bytes: bytes, Total: i.Bytes})
	}
}
