package importer

import (
	"cmp"
	"math"
	"slices"

	"libvirt.org/go/libvirtxml"
)

// bootOrder sorts the disks into libvirt's boot sequence. Bumpless boots disks as they are listed, and a BIOS tries
// only the first hard disk. libvirt sets the sequence either per disk or per device type (formatdomain, "Guest
// firmware").
func (i *importer) bootOrder(os *libvirtxml.DomainOS, disks []libvirtxml.DomainDisk) {
	place := func(d libvirtxml.DomainDisk) uint {
		if d.Boot != nil {
			return d.Boot.Order
		}
		if os != nil {
			kind := map[string]string{"": "hd", "disk": "hd", "cdrom": "cdrom"}[d.Device]
			if n := slices.Index(os.BootDevices, libvirtxml.DomainBootDevice{Dev: kind}); n >= 0 {
				return uint(n)
			}
		}
		return math.MaxUint
	}
	earlier := func(a, b libvirtxml.DomainDisk) int { return cmp.Compare(place(a), place(b)) }
	if !slices.IsSortedFunc(disks, earlier) {
		slices.SortStableFunc(disks, earlier)
		i.note("boot",
			"the disks were sorted into boot order: device names such as vda may change, "+
				"so mount them by UUID or label")
	}
}
