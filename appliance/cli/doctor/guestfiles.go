package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
	"bumpless/appliance/host/rbd"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
	"bumpless/appliance/vm/qemu"
)

// image is a disk's image file or device on this host.
type image struct {
	guest   string
	disk    config.Disk
	err     error // error from opening the image
	direct  error // error from opening it with O_DIRECT
	locked  bool  // another process has locked the image
	lock    error // error from querying the lock
	sizeMiB int64
	here    bool  // the guest has an instance on this host
	replica bool  // the image is the guest's replica, which the daemon's NBD server locks
	room    error // set if a move could not create the image here for lack of space
	first   bool  // the guest's first start may be on this host
}

func (m *machine) checkGuests(ctx context.Context) []Finding {
	runner := qemu.Runner{Store: vm.Store{RunDir: m.site.RunDir}}
	copies, err := runner.Find()
	if err != nil {
		return []Finding{notChecked("the guests' files", err, "run it as root")}
	}
	here := map[string]bool{}
	for _, c := range copies {
		here[c.Guest] = true
	}
	replica := map[string]bool{}
	status, _ := m.status(ctx) // a daemon that does not run serves no replica
	for _, g := range status.Guests {
		replica[g.Name] = g.Replica != nil && g.Replica.Host == m.self.Name
	}
	var found []Finding
	for _, g := range m.site.Guests {
		if g.Kernel == "" && g.Firmware != config.FirmwareBIOS {
			if _, _, err := firmware.Find(firmware.Kind(g.Firmware)); err != nil {
				found = append(found, Finding{
					Severity: Critical,
					Summary:  fmt.Sprintf("guest %s: %v", g.Name, err),
					Impact:   "it does not start on this host",
					Remedy: remedy(
						"`apt install ovmf`",
						reportDefect),
				})
			}
		}
		for _, path := range filesOf(g) {
			if err := readable(path); err != nil {
				found = append(found, Finding{
					Severity: Critical,
					Summary:  fmt.Sprintf("guest %s: %v", g.Name, err),
					Impact:   "it does not start on this host",
					Remedy: remedy(
						"copy the file from another server: `scp -p HOST:"+path+" "+path+"`",
						"copy the file from another server to this host's guests' disk, "+
							"or correct the path with `bumpless guest edit`"),
				})
			}
		}
		found = append(found, checkPrograms(g)...)
		for _, d := range g.Disks {
			if d.ReadOnly() {
				continue // filesOf includes CD images
			}
			if image, err := rbd.Parse(d.Path, d.CephUser, d.CephMonitors); err == nil {
				found = append(found, evaluateCeph(g.Name, image, image.Check(ctx, vm.ImageTool(m.site.QEMU.Binary)))...)
				continue
			}
			i := image{
				guest:   g.Name,
				disk:    d,
				here:    here[g.Name],
				replica: replica[g.Name],
				first:   g.PreferredHost == "" || g.PreferredHost == m.self.Name,
			}
			i.inspect()
			found = append(found, evaluateImage(i)...)
		}
	}
	return ifNone(found, fine("the files of all guests are present (%d)", len(m.site.Guests)))
}

// checkPrograms reports the programs that the guest needs and this host lacks.
func checkPrograms(g config.Guest) (found []Finding) {
	local := slices.ContainsFunc(g.Disks, func(d config.Disk) bool { return d.Kind == config.DiskLocal })
	for _, err := range vm.MissingPrograms(g.TPM, local) {
		found = append(found, Finding{
			Severity: Critical,
			Summary:  fmt.Sprintf("guest %s: %v", g.Name, err),
			Impact:   "this host cannot take the guest over, and the guest cannot be moved to it",
			Remedy: remedy(
				"install that package with `apt install`",
				"an appliance cannot install it: change the guest with `bumpless guest edit`"),
		})
	}
	return found
}

// filesOf returns the read-only files of a guest: its kernel, initrd and CD images.
func filesOf(g config.Guest) (paths []string) {
	if g.Kernel != "" {
		paths = append(paths, g.Kernel, g.Initrd)
	}
	for _, d := range g.Disks {
		if d.ReadOnly() {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

func readable(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err == nil && (!info.Mode().IsRegular() || info.Size() == 0) {
		err = fmt.Errorf("%s is empty or not a regular file", path)
	}
	return err
}

func (i *image) inspect() {
	if i.disk.Kind == config.DiskLocal {
		i.room = vm.Fits(vm.Disk{Path: i.disk.Path, SizeMiB: i.disk.SizeMiB})
	}
	f, err := os.Open(i.disk.Path)
	if i.err = err; err != nil {
		return
	}
	defer f.Close()
	if end, err := f.Seek(0, 2); err == nil {
		i.sizeMiB = end >> 20
	}
	i.locked, i.lock = vm.InUse(f)
	direct, err := os.OpenFile(i.disk.Path, os.O_RDONLY|unix.O_DIRECT, 0)
	if i.direct = err; err == nil {
		direct.Close()
	}
}

// evaluateCeph returns a finding if err, the result of opening a Ceph image, is not nil.
func evaluateCeph(guest string, image rbd.Image, err error) []Finding {
	if err == nil {
		return nil
	}
	return []Finding{{
		Severity: Critical,
		Summary:  fmt.Sprintf("disk %s%s of guest %s: %v", rbd.Prefix, image, guest, err),
		Impact:   "the guest does not start on this host, and cannot be moved to it",
		Remedy:   "fix that error; the documentation on disks in Ceph lists what a server needs",
	}}
}

func evaluateImage(i image) []Finding {
	name := fmt.Sprintf("disk %s of guest %s", i.disk.Path, i.guest)
	local := i.disk.Kind == config.DiskLocal
	costs := Finding{Severity: Critical, Impact: "the guest does not start on this host"}
	switch {
	case local && errors.Is(i.err, fs.ErrNotExist) && i.room == nil:
		if !i.first {
			return nil // a move creates the image
		}
		return []Finding{{
			Severity: Warning,
			Summary:  name + " does not exist",
			Impact:   "the guest starts on this host only after its disk was moved or replicated here",
			Remedy: fmt.Sprintf("run `bumpless disk list %s`; if no server has the disk, upload the guest's image, "+
				"and run `bumpless disk adopt %[1]s HOST --image IMAGE`", i.guest),
		}}
	case local && !i.here && i.room != nil:
		return []Finding{{
			Severity: Warning,
			Summary:  fmt.Sprintf("%s: %v", name, i.room),
			Impact:   "the guest cannot be moved to this host",
			Remedy:   "free some disk space",
		}}
	case i.err != nil:
		costs.Summary, costs.Remedy = fmt.Sprintf("%s: %v", name,
			i.err), "mount the storage that holds the disk, or correct the path in the configuration"
	case i.lock != nil:
		costs.Summary, costs.Remedy = fmt.Sprintf("%s: its file system has no locks: %v", name,
			i.lock), "move the disk to a file system with locks: they keep a second instance of the guest from "+
			"writing to it"
	case i.direct != nil:
		costs.Summary, costs.Remedy = fmt.Sprintf("%s: its file system has no direct I/O: %v", name,
			i.direct), "move the disk to a file system that supports O_DIRECT"
	case local && i.locked && !i.here && !i.replica:
		costs.Summary = name + " is locked by another program"
		costs.Remedy = remedy("end that program: `lsof "+i.disk.Path+"`", rebootHost)
	case i.disk.SizeMiB > 0 && i.disk.Format == config.FormatRaw && i.sizeMiB < int64(i.disk.SizeMiB):
		return []Finding{{
			Severity: Warning,
			Summary:  fmt.Sprintf("%s has %d MiB, but is configured with %d", name, i.sizeMiB, i.disk.SizeMiB),
			Impact:   "the other hosts create the disk with a different size, so moves fail",
			Remedy:   "correct size_mib in the configuration",
		}}
	default:
		return nil
	}
	return []Finding{costs}
}
