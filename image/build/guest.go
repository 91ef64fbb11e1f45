package build

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// guestModules are the drivers of a test guest, in load sequence: the virtio drivers, vmxnet3 for a network card
// that is passed through from the host, and the drivers that report a kernel panic to QEMU.
var guestModules = []string{
	"virtio_pci", "virtio_net", "virtio_blk", "virtio_rng", "virtio_console", "vmxnet3", "pvpanic_mmio", "pvpanic_pci",
}

// ModulesList is the file in an initramfs that lists the modules for init to load, one path per line, in sequence.
const ModulesList = "lib/modules.list"

// Options are the inputs of Guest.
type Options struct {
	// CacheDir holds the downloads and the results. It is created if it is missing.
	CacheDir string
	// Init is the path of the static program that becomes /init.
	Init string
	// Progress, if not nil, is called with a description of each slow step.
	Progress func(string)
}

// Artifacts are the files that a hypervisor boots.
type Artifacts struct {
	Kernel string // vmlinuz
	Initrd string // gzipped cpio
}

// Guest downloads a kernel and builds an initramfs whose init is opts.Init. It stores them in CacheDir as guest-vmlinuz
// and guest-initrd.
func Guest(ctx context.Context, opts Options) (Artifacts, error) {
	if opts.Progress == nil {
		opts.Progress = func(string) {}
	}
	program, err := readBounded(opts.Init, maxModule) // fail early, before any download
	if err != nil {
		return Artifacts{}, fmt.Errorf("build guest: read init: %w", err)
	}
	if opts.CacheDir, err = filepath.Abs(opts.CacheDir); err != nil {
		return Artifacts{}, fmt.Errorf("build guest: %w", err)
	}
	if err := os.MkdirAll(opts.CacheDir, 0o755); err != nil {
		return Artifacts{}, fmt.Errorf("build guest: %w", err)
	}
	k, err := fetchKernel(ctx, filepath.Join(opts.CacheDir, "kernel"), opts.Progress)
	if err != nil {
		return Artifacts{}, fmt.Errorf("build guest: %w", err)
	}
	archive, err := Initramfs(k.modulesDir, guestModules, File{Path: "init", Mode: 0o755, Data: program})
	if err != nil {
		return Artifacts{}, fmt.Errorf("build guest: %w", err)
	}
	a := Artifacts{
		Kernel: filepath.Join(opts.CacheDir, "guest-vmlinuz"),
		Initrd: filepath.Join(opts.CacheDir, "guest-initrd"),
	}
	image, err := readBounded(k.image, maxModule)
	if err != nil {
		return Artifacts{}, fmt.Errorf("build guest: %w", err)
	}
	for path, data := range map[string][]byte{a.Kernel: image, a.Initrd: archive} {
		if err := replaceFile(path, data); err != nil {
			return Artifacts{}, fmt.Errorf("build guest: %w", err)
		}
	}
	return a, nil
}

// Initramfs returns a gzip-compressed initramfs with the given files, which must include init. It adds the named
// drivers and their dependencies from modulesDir, and lists them in ModulesList.
func Initramfs(modulesDir string, drivers []string, files ...File) ([]byte, error) {
	modules, err := moduleClosure(modulesDir, drivers)
	if err != nil {
		return nil, err
	}
	var list strings.Builder
	for _, m := range modules {
		m.Path = "lib/modules/" + m.Path
		files = append(files, m)
		fmt.Fprintf(&list, "/%s\n", m.Path)
	}
	files = append(files,
		File{Path: ModulesList, Mode: 0o644, Data: []byte(list.String())},
		File{Path: "dev", Mode: modeDir | 0o755}, File{Path: "proc", Mode: modeDir | 0o755},
		File{Path: "sys", Mode: modeDir | 0o755})
	var out bytes.Buffer
	// Use the fastest compression level. The guest decompresses the archive at every boot.
	z, err := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	if err := writeCPIO(z, files); err != nil {
		return nil, err
	}
	if err := z.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// replaceFile writes path atomically. It does nothing if the content is unchanged, so that the files of a running guest
// stay untouched.
func replaceFile(path string, data []byte) error {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, data) {
		return nil
	}
	// a unique name, because builds may run concurrently
	tmp, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	_, err = tmp.Write(data)
	err = errors.Join(err, tmp.Chmod(0o644), tmp.Close())
	if err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	return nil
}
