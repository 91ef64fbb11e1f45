package importer

import (
	"cmp"
	"math"
	"slices"

	"libvirt.org/go/libvirtxml"
)

// bootOrder sorts the disks as libvirt boots them: here a guest boots its disks in their order, and a
// BIOS tries the first hard disk only. libvirt has an order of single disks, or one of their kinds
// (formatdomain, "Guest firmware").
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
		i.note("boot", "its disks are put into the order in which they are booted: names such as vda may change, so mount them by UUID or label")
	}
}
