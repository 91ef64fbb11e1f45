package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
	"bumpless/appliance/vm/xen"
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
	runner := &qemu.Runner{Store: vm.Store{RunDir: m.site.RunDir}, Binary: m.site.QEMU.Binary}
	var hypervisor vm.Hypervisor = runner
	if m.self.Hypervisor == config.XenHypervisor {
		hypervisor = &xen.Runner{Binary: xen.Program}
	}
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
		if g.Hypervisor != m.self.Hypervisor {
			continue
		}
		spec := vm.SpecOf(m.site, m.self, g)
		found = append(found, evaluateMissing(spec, hypervisor.Missing)...)
		for n, d := range g.Disks {
			if d.ReadOnly() || spec.Disks[n].Ceph != nil {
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

// evaluateMissing reports what this host lacks for a guest, by the check that the daemon publishes.
func evaluateMissing(spec vm.Spec, missing func(vm.Spec) ([]string, bool)) (found []Finding) {
	list, _ := missing(spec)
	for _, text := range list {
		found = append(found, Finding{
			Severity: Critical,
			Summary:  fmt.Sprintf("guest %s: %s", spec.Name, text),
			Impact:   "this host cannot take the guest over, and the guest cannot be moved to it",
			Remedy:   "provide that on this host, or change the guest with `bumpless guest edit`",
		})
	}
	return found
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
				"and run `bumpless restore %[1]s image:HOST:IMAGE`", i.guest),
		}}
	case errors.Is(i.err, fs.ErrNotExist):
		return nil // evaluateMissing reports it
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
