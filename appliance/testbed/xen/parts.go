package xen

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"bumpless/image/build"
)

// release of Debian that has QEMU 7.2.
const release = "bookworm"

// packages that the hosts are made of, beside what they depend on.
var packages = []string{"xen-system-amd64", "linux-image-amd64", "qemu-system-x86", "seabios", "busybox-static", "bash", "iproute2", "util-linux"}

// Parts of the hosts, as files.
type Parts struct {
	root       string // Debian's packages, unpacked
	modules    string // folder of the kernel's modules
	image      string // the kernel as the guest boots it
	hypervisor string
	kernel     string // the same as an ELF file, as Xen boots dom0's
	initramfs  string // of dom0
}

// Prepare fetches Debian's packages into the cache, once, and builds the parts in dir. It runs in
// the module's root folder, since it compiles the programs of dom0 and of the guest. Tests of two
// packages may prepare at a time: each waits for the other.
func Prepare(ctx context.Context, cache, dir string, progress func(string)) (p Parts, err error) {
	unlock, err := lock(filepath.Join(cache, "xen.lock"))
	if err == nil {
		defer unlock()
		p, err = prepare(ctx, cache, dir, progress)
	}
	if err != nil {
		return p, fmt.Errorf("prepare Xen hosts: %w", err)
	}
	return p, nil
}

// lock a file, which need not exist.
func lock(path string) (unlock func(), err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		f.Close()
		return nil, err
	}
	return func() { f.Close() }, nil // the lock goes with the file
}

func prepare(ctx context.Context, cache, dir string, progress func(string)) (p Parts, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return p, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return p, err
	}
	if p.root, err = build.Unpack(ctx, filepath.Join(cache, "xen"), release, progress, packages...); err != nil {
		return p, err
	}
	if p.image, p.modules, err = build.Kernel(p.root); err != nil {
		return p, err
	}
	p.hypervisor, p.kernel, p.initramfs = filepath.Join(dir, "hypervisor"), filepath.Join(dir, "vmlinux"), filepath.Join(dir, "dom0")
	if err := p.unpackHypervisor(); err != nil {
		return p, err
	}
	if err := p.unpackKernel(ctx); err != nil {
		return p, err
	}
	progress("pack dom0")
	return p, p.packDom0(ctx, dir)
}

// unpackHypervisor: QEMU's multiboot loader takes no compressed one.
func (p Parts) unpackHypervisor() error {
	found, err := filepath.Glob(filepath.Join(p.root, "boot/xen-*-amd64.gz"))
	if err != nil || len(found) != 1 {
		return fmt.Errorf("the packages hold %d hypervisors, want 1", len(found))
	}
	f, err := os.Open(found[0])
	if err != nil {
		return err
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	data, err := io.ReadAll(z)
	return errors.Join(err, os.WriteFile(p.hypervisor, data, 0o644))
}

// unpackKernel: it is an xz stream inside of its image, with other things behind it.
func (p Parts) unpackKernel(ctx context.Context) error {
	image, err := os.ReadFile(p.image)
	if err != nil {
		return err
	}
	at := bytes.Index(image, []byte("\xfd7zXZ\x00"))
	if at < 0 {
		return fmt.Errorf("%s holds no xz stream", p.image)
	}
	c := exec.CommandContext(ctx, "xz", "-dc", "--single-stream")
	c.Stdin = bytes.NewReader(image[at:])
	kernel, err := c.Output()
	if err != nil {
		return fmt.Errorf("unpack %s: xz: %w", p.image, err)
	}
	return os.WriteFile(p.kernel, kernel, 0o644)
}
