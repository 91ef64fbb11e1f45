package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/background"
	"bumpless/appliance/host/sparse"
	"bumpless/appliance/storage/backup"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
)

// restoreFile handles api.PeerRestoreFile:
//
//	this host   0 if it needs no file, followed by its result. Otherwise 1.
//	caller      the file
//	this host   its result, when it has written the scratch file and read it back
//	caller      a confirmation, or it closes the stream, which deletes the scratch file
//	this host   its result, when the file is in its place
func (s *Service) restoreFile(
	_ context.Context, _ api.Caller, r api.RestoreFileRequest,
) (func(io.ReadWriteCloser), error) {
	if !filepath.IsAbs(r.Path) && !r.Drill || r.Bytes < 0 ||
		r.Format != "" && r.Format != config.FormatRaw && r.Format != config.FormatQcow2 {
		return nil, api.Refusef(replicated.Malformed, "the file to restore has an invalid path, size or format")
	}
	return func(conn io.ReadWriteCloser) {
		defer conn.Close()
		stream := sparse.Stream{ReadWriteCloser: conn}
		_ = stream.SendResult(s.receiveFile(context.Background(), stream, r)) // the peer may be gone
	}, nil
}

// receiveFile returns the result of the last step, after it has deleted its scratch files.
func (s *Service) receiveFile(ctx context.Context, conn sparse.Stream, r api.RestoreFileRequest) (string, error) {
	info, err := os.Stat(r.Path)
	exists := err == nil
	regular := exists && info.Mode().IsRegular()
	switch {
	case r.Drill:
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return "", err
	case exists && r.Format == "" && s.matches(ctx, r.Path, r) == nil:
		return "", conn.SendNumber(0)
	case exists && !regular:
		return "", errors.New("it is a device, which a restore does not overwrite: " +
			"write the output of `bumpless backup extract` to it")
	case exists && r.Keep:
		return "it differs from the backup, and is kept because other guests use it", conn.SendNumber(0)
	}
	store := diskmark.In(s.Config.Current().Site)
	disk := vm.Disk{Path: r.Path, Format: r.Format, SizeMiB: int(r.Bytes >> 20)}
	staged := disk
	switch forbidden := s.Config.Current().CheckDiskPath(r.Path); {
	case r.Drill && (!regular || r.Format == "" || forbidden != nil):
		staged.Path = filepath.Join(s.Config.Current().DiskDir(), "restore-drill")
	case r.Drill:
		staged.Path = r.Path + ".restore-drill"
	case forbidden != nil:
		return "", forbidden
	default:
		staged.Path = r.Path + ".restore"
	}
	if _, busy := s.staging.LoadOrStore(staged.Path, true); busy {
		return "", errors.New("another restore is writing this file")
	}
	defer s.staging.Delete(staged.Path)
	scratch, err := store.Image(staged).Scratch()
	if err != nil {
		return "", err
	}
	defer os.Remove(scratch)
	if err := s.fill(ctx, conn, scratch, r); err != nil || r.Drill {
		return "", err
	}
	if _, err := conn.Confirm(); err != nil {
		return "", fmt.Errorf("the restore was given up: %w", err)
	}
	if r.Format == "" && s.matches(ctx, r.Path, r) == nil {
		return "", nil // another server has restored the file on shared storage
	}
	note := ""
	if exists {
		note = "the previous file is set aside: see `bumpless disk list`"
	}
	if err := s.Release(ctx, r.Guest); err != nil {
		return "", err
	}
	// The image of a guest that has just stopped stays in use until its QEMU has closed all files.
	for end := time.Now().Add(closeTimeout); ; time.Sleep(50 * time.Millisecond) {
		err := store.Image(disk).Replace(scratch, r.Guest, "a backup was restored")
		if !errors.Is(err, diskmark.ErrBusy) || time.Now().After(end) {
			return note, err
		}
	}
}

// closeTimeout is how long a restore waits for the image of a stopped guest to be closed.
const closeTimeout = 30 * time.Second

// fill receives the chunks into the empty file at path, converts it to the disk's format, and checks the result.
func (s *Service) fill(ctx context.Context, conn sparse.Stream, path string, r api.RestoreFileRequest) error {
	raw := path
	if r.Format == config.FormatQcow2 {
		raw += ".raw"
		defer os.Remove(raw)
	}
	f, err := os.OpenFile(raw, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := conn.SendNumber(1); err != nil {
		return err
	}
	if err := conn.ReceiveFile(f, r.Bytes); err != nil {
		return err
	}
	if raw != path {
		tool := vm.ImageTool(s.Config.Current().QEMU.Binary)
		convert := exec.CommandContext(ctx, tool, "convert", "-t", "none", "-f", "raw", "-O", r.Format, raw, path)
		if out, err := background.Output(convert); err != nil {
			return fmt.Errorf("qemu-img convert: %w: %.300s", err, out)
		}
	}
	return s.matches(ctx, path, r)
}

// matches returns an error unless the file at path has the requested content. It reads a disk through QEMU.
func (s *Service) matches(ctx context.Context, path string, r api.RestoreFileRequest) error {
	c, err := s.open(ctx, vm.Disk{Path: path, Format: r.Format})
	if err != nil {
		return err
	}
	defer c.Close()
	found := backup.File{Bytes: c.size}
	if err := c.scan(ctx, func(offset int64, chunk []byte) error {
		found.Note(offset, chunk)
		return nil
	}); err != nil {
		return err
	}
	if found.Digest() != r.Digest {
		return errors.New("the written file differs from the backup: check the server's disk")
	}
	return nil
}
