package build

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"bumpless/image/bundle"
	"bumpless/image/disk"
)

// ApplianceOptions are the inputs of an appliance image.
type ApplianceOptions struct {
	// CacheDir caches the downloaded packages. OutDir receives the image.
	CacheDir, OutDir string
	// Init is the path of the static program for the initramfs. Program is the path of the bumpless program for the
	// root file system.
	Init, Program string
	// Embedded has the package URLs of the libraries in Program that are not Go modules.
	Embedded []string
	// Version is the release's version. It may contain letters, digits, `.`, `-` and `+`.
	Version string
	// Signer signs the boot loader and the kernel image for Secure Boot. UpdateKey signs the update bundle.
	Signer    *Signer
	UpdateKey ed25519.PrivateKey
	// Trusted are the keys whose update bundles the release accepts; see TrustedKeys.
	Trusted []ed25519.PublicKey
	// Enrollment holds the signed Secure Boot variables; see Signer.Enrollment.
	Enrollment map[string][]byte
	// Security is the release's security level; see bundle.Manifest.
	Security int
	// Progress is called with a description of each slow step.
	Progress func(string)
}

// Appliance lists the files that Image has built, and the Debian packages in them.
type Appliance struct {
	Image    string // the complete disk image
	Kernel   string // the signed unified kernel image
	Bundle   string // the update bundle, with kernel and root file system
	SBOM     string // the software bill of materials (CycloneDX)
	Packages []Package
}

var validVersion = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z.+-]{0,63}$`)

// rootPackages are the Debian packages that supply the root file system. apt adds their dependencies.
var rootPackages = []string{"qemu-system-x86", "qemu-utils", "ovmf", "iproute2", "linuxptp", "e2fsprogs", "dosfstools",
	"kmod", "cryptsetup-bin", "systemd-boot-efi", "busybox", "swtpm", "nftables", "chrony"}

// applianceKernel is the appliance's kernel meta package. kernelParts matches its dependencies that are
// unpacked.
const applianceKernel = "linux-image-rt-amd64"

var kernelParts = regexp.MustCompile(`^linux-(binary|modules|base)-[0-9]`)

// rootFiles are the files to copy from the packages into the root file system. Their shared libraries are added
// automatically. The firmware files are for QEMU's x86 machines.
var rootFiles = []string{
	"usr/bin/qemu-system-x86_64", "usr/bin/qemu-img", "usr/bin/qemu-nbd", "usr/bin/swtpm",
	"usr/bin/kmod", "usr/bin/ip", "usr/bin/busybox",
	"usr/sbin/ptp4l", "usr/sbin/phc2sys", "usr/sbin/pmc", "usr/sbin/mke2fs", "usr/sbin/e2fsck", "usr/sbin/resize2fs",
	"usr/sbin/fsck.fat", "usr/sbin/cryptsetup", "usr/sbin/nft", "usr/sbin/chronyd",
	"usr/share/seabios/bios-256k.bin", "usr/share/seabios/vgabios-stdvga.bin",
	"usr/share/qemu/kvmvapic.bin", "usr/share/qemu/linuxboot*.bin", "usr/share/qemu/multiboot*.bin",
	"usr/share/qemu/pvh.bin",
	"usr/share/OVMF/OVMF_CODE_4M.fd", "usr/share/OVMF/OVMF_VARS_4M.fd", "usr/share/OVMF/OVMF_CODE_4M.secboot.fd",
	"usr/share/OVMF/OVMF_VARS_4M.ms.fd",
	"usr/lib/x86_64-linux-gnu/libgcc_s.so.1", // glibc loads it with dlopen when a thread exits
}

// Image builds an appliance's disk image. It needs neither root privileges nor mounts. The same packages, programs,
// version and keys produce the same bytes.
func Image(ctx context.Context, o ApplianceOptions) (a Appliance, err error) {
	fail := func(err error) (Appliance, error) { return Appliance{}, fmt.Errorf("build image: %w", err) }
	if !validVersion.MatchString(o.Version) {
		return fail(fmt.Errorf("version %.80q: want 1 to 64 letters, digits, '.', '-' and '+'", o.Version))
	}
	// With a stricter umask of the user, the image would differ, and its unprivileged processes could not start.
	defer syscall.Umask(syscall.Umask(0o022))
	for _, dir := range []*string{&o.CacheDir, &o.OutDir} {
		if *dir, err = filepath.Abs(*dir); err == nil {
			err = os.MkdirAll(*dir, 0o755)
		}
		if err != nil {
			return fail(err)
		}
	}
	parts, err := fetchParts(ctx, o)
	if err != nil {
		return fail(err)
	}
	work, err := os.MkdirTemp(o.OutDir, "work-*")
	if err != nil {
		return fail(err)
	}
	defer os.RemoveAll(work)
	o.Progress("make the root file system")
	rootFile := filepath.Join(work, "root.img")
	root, err := makeRoot(ctx, o, &parts, work, rootFile)
	if err != nil {
		return fail(err)
	}
	o.Progress("make the kernel image")
	uki, err := makeKernel(o, parts, root)
	if err != nil {
		return fail(err)
	}
	loader, err := os.ReadFile(filepath.Join(parts.root, "usr/lib/systemd/boot/efi/systemd-bootx64.efi"))
	if err != nil {
		return fail(err)
	}
	if loader, err = o.Signer.Sign(loader); err != nil {
		return fail(fmt.Errorf("sign the boot loader: %w", err))
	}
	o.Progress("make the disk image")
	a = Appliance{
		Image:    filepath.Join(o.OutDir, "bumpless.img"),
		Kernel:   filepath.Join(o.OutDir, "bumpless.efi"),
		Bundle:   filepath.Join(o.OutDir, "bumpless-"+o.Version+".bundle"),
		SBOM:     filepath.Join(o.OutDir, "bumpless.cdx.json"),
		Packages: parts.packages,
	}
	header, err := writeBundle(o, a.Bundle, uki, rootFile)
	if err := errors.Join(err, os.WriteFile(a.Kernel, uki, 0o644),
		WriteSBOM(a.SBOM, o.Version, []string{o.Program}, parts.packages, o.Embedded)); err != nil {
		return fail(err)
	}
	esp := filepath.Join(work, "esp.img")
	files := map[string][]byte{
		"EFI/BOOT/BOOTX64.EFI":                    loader,
		"EFI/Linux/" + disk.KernelFile(o.Version): uki,
		"EFI/Linux/" + disk.HeaderFile(o.Version): header,
		disk.LoaderConfFile:                       []byte(disk.LoaderConf(o.Version)),
	}
	if err := makeESP(ctx, work, esp, files); err != nil {
		return fail(err)
	}
	if err := assemble(filepath.Join(work, "disk.img"),
		map[string]string{disk.ESP: esp, disk.RootA: rootFile}); err != nil {
		return fail(err)
	}
	return a, os.Rename(filepath.Join(work, "disk.img"), a.Image)
}

// writeBundle writes the update bundle, and returns its header.
func writeBundle(o ApplianceOptions, path string, kernel []byte, rootFile string) (header []byte, err error) {
	root, err := readBounded(rootFile, disk.RootSize)
	if err != nil {
		return nil, err
	}
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	m := bundle.Manifest{Version: o.Version, Hardware: bundle.Hardware, Security: o.Security}
	if err = bundle.Write(f, m, kernel, root, o.UpdateKey); err == nil {
		header, err = bundle.Header(f)
	}
	return header, errors.Join(err, f.Close())
}

// parts holds the unpacked Debian packages for an image.
type parts struct {
	root           string
	packages       []Package // makeRoot reduces this to the packages that contribute a file
	kernel         kernel
	kernelPackages []Package
}

func fetchParts(ctx context.Context, o ApplianceOptions) (p parts, err error) {
	d, err := openDebian(ctx, filepath.Join(o.CacheDir, "debian"), []string{release, kernelRelease, securityRelease},
		o.Progress)
	if err != nil {
		return p, err
	}
	p.root = filepath.Join(d.dir, "root")
	kernelDir := filepath.Join(d.dir, "kernel")
	p.packages, err = d.unpack(ctx, p.root, "", regexp.MustCompile(`.`), o.Progress, rootPackages...)
	if err != nil {
		return p, err
	}
	p.kernelPackages, err = d.unpack(ctx, kernelDir, kernelRelease, kernelParts, o.Progress, applianceKernel)
	if err != nil {
		return p, err
	}
	p.kernel, err = findKernel(kernelDir)
	return p, err
}

// makeRoot writes the root file system with its hash tree to path.
func makeRoot(ctx context.Context, o ApplianceOptions, p *parts, work, path string) (disk.Root, error) {
	dir := filepath.Join(work, "root")
	r := rootfs{from: p.root, to: dir, taken: map[string]bool{}}
	if err := r.take(rootFiles...); err != nil {
		return disk.Root{}, err
	}
	p.packages = append(used(p.packages, r.taken), p.kernelPackages...)
	if err := errors.Join(skeleton(dir, o), addModules(ctx, dir, p.kernel)); err != nil {
		return disk.Root{}, err
	}
	if err := run(ctx, work, "mksquashfs", dir, path, "-comp", "zstd", "-Xcompression-level", "9", "-b", "128K",
		"-all-root", "-noappend",
		"-no-xattrs", "-no-progress", "-quiet", "-mkfs-time", "0", "-all-time", "0"); err != nil {
		return disk.Root{}, err
	}
	return appendHashTree(ctx, path)
}

// skeleton creates the folders, links and files of the root file system that come from no package.
func skeleton(dir string, o ApplianceOptions) error {
	program, err := readBounded(o.Program, maxProgram)
	if err != nil {
		return err
	}
	for _, d := range []string{"dev", "proc", "sys", "run", "tmp", "data", "esp", "guests", "etc", "usr/bin",
		"usr/sbin", "usr/share/bumpless/secure-boot"} {
		if err := os.MkdirAll(filepath.Join(dir, d), 0o755); err != nil {
			return err
		}
	}
	for _, l := range [][2]string{{"bin", "usr/bin"}, {"sbin", "usr/sbin"}, {"lib", "usr/lib"}, {"lib64", "usr/lib64"},
		{"var", "data/var"},
		{"etc/bumpless", "/data/etc"}, {"usr/sbin/modprobe", "../bin/kmod"}, {"etc/resolv.conf", "/run/resolv.conf"}} {
		if err := os.Symlink(l[1], filepath.Join(dir, l[0])); err != nil {
			return err
		}
	}
	for name, text := range map[string]string{
		"etc/passwd":                        "root:x:0:0:root:/:/bin/false\n",
		"etc/group":                         "root:x:0:\n",
		"etc/hosts":                         "127.0.0.1 localhost\n::1 localhost\n",
		"etc/os-release":                    osRelease(o.Version),
		"usr/share/bumpless/update-keys":    encodeKeys(o.Trusted),
		"usr/share/bumpless/security-level": fmt.Sprintln(o.Security),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	for name, key := range o.Enrollment {
		if err := os.WriteFile(filepath.Join(dir, "usr/share/bumpless/secure-boot", name), key, 0o644); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(dir, "usr/bin/bumpless"), program, 0o755)
}

// maxProgram is the maximum size of the bumpless program in bytes.
const maxProgram = 256 << 20

// osRelease returns the os-release(5) file for a version. systemd-boot sorts its entries by this file.
func osRelease(version string) string {
	return fmt.Sprintf("NAME=Bumpless\nID=bumpless\nIMAGE_ID=bumpless\nPRETTY_NAME=\"Bumpless "+
		"%s\"\nVERSION_ID=%s\nIMAGE_VERSION=%s\n", version, version, version)
}

// addModules copies the kernel modules into the root file system and generates the indexes for modprobe.
func addModules(ctx context.Context, dir string, k kernel) error {
	modules, err := moduleClosure(k.modulesDir, append(append([]string(nil), bootDrivers...), rootDrivers...))
	if err != nil {
		return err
	}
	version := filepath.Base(k.modulesDir)
	to := filepath.Join(dir, "usr/lib/modules", version)
	if err := os.MkdirAll(filepath.Join(to, "kernel"), 0o755); err != nil {
		return err
	}
	for _, m := range modules {
		if err := os.WriteFile(filepath.Join(to, "kernel", m.Path), m.Data, 0o644); err != nil {
			return err
		}
	}
	for _, name := range []string{"modules.builtin", "modules.builtin.modinfo", "modules.order"} {
		data, err := readBounded(filepath.Join(k.modulesDir, name), maxModule)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(to, name), data, 0o644); err != nil {
			return err
		}
	}
	return run(ctx, dir, "/usr/sbin/depmod", "-b", dir, version)
}

// kernelOptions is the fixed part of the kernel command line. A real-time kernel needs efi=runtime to access the EFI
// variables, which hold the state of image/slot. With panic=130, the watchdog fires first after a panic, so the next
// boot knows the cause. Without a watchdog, the kernel reboots by itself.
const kernelOptions = "console=tty0 console=ttyS0,115200 quiet loglevel=2 efi=runtime panic=130 " + hardening

// hardening holds the options that make the kernel harder to exploit, and keep even root from changing its code. See
// the kernel's admin-guide/kernel-parameters.
const hardening = "lockdown=integrity module.sig_enforce=1 init_on_alloc=1 slab_nomerge page_alloc.shuffle=1 " +
	"randomize_kstack_offset=on vsyscall=none debugfs=off"

// makeKernel builds and signs the unified kernel image.
func makeKernel(o ApplianceOptions, p parts, root disk.Root) ([]byte, error) {
	init, err := readBounded(o.Init, maxModule)
	if err != nil {
		return nil, err
	}
	initrd, err := Initramfs(p.kernel.modulesDir, bootDrivers, File{Path: "init", Mode: 0o755, Data: init})
	if err != nil {
		return nil, err
	}
	linux, err := readBounded(p.kernel.image, maxModule)
	if err != nil {
		return nil, err
	}
	stub, err := readBounded(filepath.Join(p.root, "usr/lib/systemd/boot/efi/linuxx64.efi.stub"), maxModule)
	if err != nil {
		return nil, err
	}
	cmdline := strings.Join([]string{kernelOptions, disk.RootOption + root.String(), disk.VersionOption + o.Version},
		" ")
	uki, err := appendSections(stub, []section{
		{".osrel", []byte(osRelease(o.Version))}, {".cmdline", []byte(cmdline)},
		{".uname", []byte(filepath.Base(p.kernel.modulesDir))},
		{".initrd", initrd}, {".linux", linux}})
	if err != nil {
		return nil, err
	}
	if uki, err = o.Signer.Sign(uki); err != nil {
		return nil, fmt.Errorf("sign the kernel image: %w", err)
	}
	return uki, nil
}
