package xen

import (
	"bytes"
	"compress/gzip"
	"context"
	"debug/elf"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"bumpless/image/build"
)

// dom0Drivers lists the kernel modules of dom0 in load sequence. Their dependencies are added automatically.
var dom0Drivers = []string{
	"xen-evtchn", "xen-gntdev", "xen-gntalloc", "xen-privcmd", "xenfs", "xen-netback", "xen-blkback",
	"bridge", "virtio_pci", "virtio_net", "virtio_blk", "i6300esb",
}

// guestDrivers lists the kernel modules of the guests.
var guestDrivers = []string{"xen-netfront", "xen-blkfront"}

// dom0Files lists the files and folders that dom0 gets from Debian's packages. Shared libraries are added
// automatically.
var dom0Files = []string{
	"bin/bash", "bin/busybox", "bin/ip", "sbin/bridge", "bin/udevadm", "usr/bin/flock",
	"etc/xen", "usr/lib/xen-common", "usr/lib/xen-4.17/bin", "usr/sbin/xl",
	"usr/bin/xenstore-read", "usr/bin/xenstore-write", "usr/bin/xenstore-ls", "usr/bin/xenstore-exists",
	"usr/bin/xenstore-rm", "usr/bin/xenstore-list", "usr/bin/xenstore-watch",
}

// guests maps the name of each guest initramfs in dom0 to the Go package of its init process.
var guests = map[string]string{"initrd": "testbed/guests/domu", "protection": "testbed/guests/protguest"}

// packDom0 makes the initramfs of dom0, with the guests' files in /guest.
func (p Parts) packDom0(ctx context.Context, dir string) error {
	init, err := Compile(ctx, filepath.Join(dir, "dom0-init"), "testbed/guests/dom0")
	if err != nil {
		return err
	}
	kernel, err := p.guestKernel()
	if err != nil {
		return err
	}
	c := collection{root: p.root, files: map[string]build.File{}}
	for _, path := range dom0Files {
		if err := c.add(path); err != nil {
			return err
		}
	}
	c.put("init", 0o755, init)
	c.put("guest/vmlinux.gz", 0o644, kernel)
	for name, program := range guests {
		init, err := Compile(ctx, filepath.Join(dir, name+"-init"), program)
		if err != nil {
			return err
		}
		packed, err := build.Initramfs(p.modules, guestDrivers, build.File{Path: "init", Mode: 0o755, Data: init})
		if err != nil {
			return err
		}
		c.put("guest/"+name, 0o644, packed)
	}
	packed, err := build.Initramfs(p.modules, dom0Drivers, c.list()...)
	if err != nil {
		return err
	}
	return os.WriteFile(p.initramfs, packed, 0o644)
}

// guestKernel returns the guest's kernel compressed with gzip. Debian's image uses xz, which takes an emulated host
// 10 to 30 s to unpack at each start of a guest.
func (p Parts) guestKernel() ([]byte, error) {
	kernel, err := os.ReadFile(p.kernel)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	if err == nil {
		_, err = z.Write(kernel)
	}
	if err == nil {
		err = z.Close()
	}
	return b.Bytes(), err
}

// Compile builds the named package below bumpless/appliance into the file to, and returns the file's contents.
// The binary is static, so it runs in dom0 and as a guest's init process.
func Compile(ctx context.Context, to, name string) ([]byte, error) {
	c := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", to,
		filepath.Join("bumpless/appliance", name))
	c.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := c.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compile %s: %w: %s", name, err, out)
	}
	return os.ReadFile(to)
}

// collection gathers files from unpacked packages for an initramfs. Symbolic links are replaced by their targets.
type collection struct {
	root  string
	files map[string]build.File
}

func (c collection) put(path string, mode uint32, data []byte) {
	c.files[path] = build.File{Path: path, Mode: mode, Data: data}
}

func (c collection) list() (all []build.File) {
	for _, f := range c.files {
		all = append(all, f)
	}
	return all
}

// add adds a file or a folder to the collection. The path is relative to the root.
func (c collection) add(path string) error {
	return filepath.WalkDir(filepath.Join(c.root, path), func(from string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		name, err := filepath.Rel(c.root, from)
		if err != nil {
			return err
		}
		return c.addFile(name, from)
	})
}

func (c collection) addFile(name, from string) error {
	if _, there := c.files[name]; there {
		return nil
	}
	about, err := os.Stat(from)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	c.put(name, uint32(about.Mode().Perm()), data)
	return c.addLibraries(from)
}

// libraryFolders is the search path for shared libraries in the unpacked packages.
var libraryFolders = []string{"lib/x86_64-linux-gnu", "usr/lib/x86_64-linux-gnu",
	"usr/lib/xen-4.17/lib/x86_64-linux-gnu"}

// addLibraries adds the shared libraries that an ELF file needs. It puts them all in one folder.
func (c collection) addLibraries(program string) error {
	f, err := elf.Open(program)
	if err != nil {
		return nil // a script
	}
	defer f.Close()
	names, err := f.ImportedLibraries()
	if err != nil {
		return err
	}
	if len(names) > 0 {
		names = append(names, "ld-linux-x86-64.so.2", "libgcc_s.so.1") // xl needs libgcc_s to end a thread
	}
	for _, name := range names {
		from, err := c.library(name)
		if err != nil {
			return fmt.Errorf("%s: %w", program, err)
		}
		to := filepath.Join(libraryFolders[0], name)
		if strings.HasPrefix(name, "ld-linux") {
			to = filepath.Join("lib64", name)
		}
		if err := c.addFile(to, from); err != nil {
			return err
		}
	}
	return nil
}

func (c collection) library(name string) (string, error) {
	for _, dir := range libraryFolders {
		path := filepath.Join(c.root, dir, name)
		if _, err := os.Stat(path); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("no package provides %s", name)
}
