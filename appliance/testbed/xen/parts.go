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

// release is the Debian release that has QEMU 7.2.
const release = "bookworm"

// packages lists the Debian packages that a host is built from, without their dependencies.
var packages = []string{
	"xen-system-amd64", "linux-image-amd64", "qemu-system-x86", "seabios",
	"busybox-static", "bash", "iproute2", "util-linux",
}

// Parts holds the paths of the files that an emulated host boots from.
type Parts struct {
	root       string // Debian's packages, unpacked
	modules    string // folder of the kernel's modules
	image      string // Debian's compressed kernel image
	hypervisor string
	kernel     string // the kernel as an ELF file, which Xen boots as dom0
	initramfs  string // dom0's initramfs
}

// Prepare downloads Debian's packages unless they are cached, and builds the parts in dir. Run it from the module's
// root folder, because it compiles the programs of dom0 and the guests. A lock file serializes concurrent calls.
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

// lock takes an exclusive lock on a file, creating it if needed.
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
	return func() { f.Close() }, nil // closing the file releases the lock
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
	p.hypervisor = filepath.Join(dir, "hypervisor")
	p.kernel = filepath.Join(dir, "vmlinux")
	p.initramfs = filepath.Join(dir, "dom0")
	if err := p.unpackHypervisor(); err != nil {
		return p, err
	}
	if err := p.unpackKernel(ctx); err != nil {
		return p, err
	}
	progress("pack dom0")
	return p, p.packDom0(ctx, dir)
}

// unpackHypervisor decompresses Xen, because QEMU's multiboot loader cannot load a compressed image.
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

// unpackKernel extracts the ELF kernel from the kernel image, where it is an xz stream followed by other data.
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
