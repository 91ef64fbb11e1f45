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
	err     error // of opening it
	direct  error // of opening it past the page cache
	locked  bool  // by another process
	lock    error // of asking for that
	sizeMiB int64
	here    bool  // the guest has a copy on this host
	room    error // a move that makes the image here has no room
	first   bool  // the guest may be started here before it is moved here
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
	var found []Finding
	for _, g := range m.site.Guests {
		if g.Kernel == "" && g.Firmware != config.FirmwareBIOS {
			if _, _, err := firmware.Find(firmware.Kind(g.Firmware)); err != nil {
				found = append(found, Finding{Severity: Critical, Summary: fmt.Sprintf("guest %s: %v", g.Name, err), Impact: "it does not start on this host", Remedy: "`apt install ovmf`"})
			}
		}
		for _, path := range filesOf(g) {
			if err := readable(path); err != nil {
				found = append(found, Finding{Severity: Critical, Summary: fmt.Sprintf("guest %s: %v", g.Name, err), Impact: "it does not start on this host", Remedy: "copy the file from another server: `scp -p HOST:" + path + " " + path + "`"})
			}
		}
		found = append(found, judgeUser(g)...)
		for _, d := range g.Disks {
			if d.Kind == config.DiskCD {
				continue // one of its files
			}
			if image, err := rbd.Parse(d.Path, d.CephUser, d.CephMonitors); err == nil {
				found = append(found, judgeCeph(g.Name, image, image.Look(ctx, vm.ImageTool(m.site.QEMU.Binary)))...)
				continue
			}
			i := image{guest: g.Name, disk: d, here: here[g.Name], first: g.PreferredHost == "" || g.PreferredHost == m.self.Name}
			i.look()
			found = append(found, judgeImage(i)...)
		}
	}
	if hook := m.site.Move.BeforeStop; hook != "" && unix.Access(hook, unix.X_OK) != nil {
		found = append(found, Finding{Severity: Warning, Summary: "move.before_stop names " + hook + ", which cannot be run", Impact: "every move from this host is refused", Remedy: "copy it from another server, with mode 755"})
	}
	return ifNone(found, fine("the files of all guests are there (%d)", len(m.site.Guests)))
}

// judgeUser names a guest whose QEMU cannot have a user of its own (see vm/qemu/user.go).
func judgeUser(g config.Guest) []Finding {
	if !slices.ContainsFunc(g.Ports, func(p config.Port) bool { return p.StandbyFor != "" }) {
		return nil
	}
	return []Finding{{Severity: Warning, Summary: fmt.Sprintf("guest %s: its QEMU runs as root", g.Name), Impact: "it opens the guest's network card anew after a move: who breaks out of this guest is root on its host",
		Remedy: "run trusted software in it only, or take standby_for out: the guest then does not move while it runs"}}
}

// filesOf a guest that only have to be read.
func filesOf(g config.Guest) (paths []string) {
	if g.Kernel != "" {
		paths = append(paths, g.Kernel, g.Initrd)
	}
	for _, d := range g.Disks {
		if d.Kind == config.DiskCD {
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
		err = fmt.Errorf("%s is empty, or no file", path)
	}
	return err
}

func (i *image) look() {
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

// judgeCeph has what opening the image said.
func judgeCeph(guest string, image rbd.Image, err error) []Finding {
	if err == nil {
		return nil
	}
	return []Finding{{Severity: Critical, Summary: fmt.Sprintf("disk %s%s of guest %s: %v", rbd.Prefix, image, guest, err), Impact: "the guest does not start on this host, and cannot be moved to it",
		Remedy: "mend that; \"Disks in Ceph\" in OPERATING.md has all that a server needs"}}
}

func judgeImage(i image) []Finding {
	name := fmt.Sprintf("disk %s of guest %s", i.disk.Path, i.guest)
	local := i.disk.Kind == config.DiskLocal
	costs := Finding{Severity: Critical, Impact: "the guest does not start on this host"}
	switch {
	case local && errors.Is(i.err, fs.ErrNotExist) && i.room == nil:
		if !i.first {
			return nil // a move makes it
		}
		return []Finding{{Severity: Warning, Summary: name + " does not exist", Impact: "a move makes it, a first start does not", Remedy: "make it on the host where the guest starts first: `qemu-img create -f " + i.disk.Format + fmt.Sprintf(" %s %dM`", i.disk.Path, i.disk.SizeMiB)}}
	case local && !i.here && i.room != nil:
		return []Finding{{Severity: Warning, Summary: fmt.Sprintf("%s: %v", name, i.room), Impact: "the guest cannot be moved to this host", Remedy: "make room"}}
	case i.err != nil:
		costs.Summary, costs.Remedy = fmt.Sprintf("%s: %v", name, i.err), "mount the storage that holds it, or correct the path in the site file"
	case i.lock != nil:
		costs.Summary, costs.Remedy = fmt.Sprintf("%s: its file system has no locks: %v", name, i.lock), "put it on one that has: they keep a second copy of the guest from the disk"
	case i.direct != nil:
		costs.Summary, costs.Remedy = fmt.Sprintf("%s: its file system has no direct I/O: %v", name, i.direct), "put it on one that has"
	case local && i.locked && !i.here:
		costs.Summary, costs.Remedy = name+" is locked by another program", "end that program: `lsof "+i.disk.Path+"`"
	case i.disk.SizeMiB > 0 && i.disk.Format == config.FormatRaw && i.sizeMiB < int64(i.disk.SizeMiB):
		return []Finding{{Severity: Warning, Summary: fmt.Sprintf("%s has %d MiB; the site file says %d", name, i.sizeMiB, i.disk.SizeMiB), Impact: "the other hosts make it with another size, and its moves fail", Remedy: "correct size_mib in the site file"}}
	default:
		return nil
	}
	return []Finding{costs}
}
