package doctor

import (
	"context"
	"fmt"
	"path/filepath"

	"bumpless/appliance/vm/xen"
)

// checkXen of a host that runs it in the place of QEMU.
func (m *machine) checkXen(ctx context.Context) []Finding {
	info, err := (&xen.Runner{Binary: xen.Program}).Host(ctx)
	if err != nil {
		return []Finding{{Severity: Critical, Summary: err.Error(), Impact: "no guest starts here", Remedy: "`apt install xen-system-amd64`, and boot the entry with Xen; or set hypervisor: qemu for this host"}}
	}
	return append(judgeXen(info, m.self.MemoryForGuestsMiB), checkXendomains("/etc")...)
}

// checkXendomains looks for Debian's service of that name, which saves every domain when dom0 is shut down,
// and brings it back at the next boot.
func checkXendomains(etc string) []Finding {
	links, _ := filepath.Glob(filepath.Join(etc, "rc[2-5].d/S*xendomains")) // the pattern is well formed
	units, _ := filepath.Glob(filepath.Join(etc, "systemd/system/*.wants/xendomains.service"))
	if len(links)+len(units) == 0 {
		return nil
	}
	return []Finding{{Severity: Critical, Summary: "the service xendomains is enabled", Impact: "it brings guests back when dom0 boots, though they run on another host by then: twice, on the same disks",
		Remedy: "`systemctl disable xendomains`, stop it while no guest runs here, and empty /var/lib/xen/save and /etc/xen/auto"}}
}

func judgeXen(x xen.Info, forGuestsMiB int) []Finding {
	found := []Finding{fine("Xen %s answers", x.Version)}
	if !x.PVH {
		found = append(found, Finding{Severity: Critical, Summary: "Xen cannot use the CPU's virtualization with nested page tables", Impact: "no guest starts here: they are of type PVH",
			Remedy: "switch on VT-x or AMD-V in the firmware"})
	}
	if !x.Disks {
		found = append(found, Finding{Severity: Warning, Summary: "dom0's kernel finds no module xen-blkback", Impact: "guests with disks do not start here",
			Remedy: "`apt install --reinstall linux-image-$(uname -r)`; where that kernel is not to be had any more, boot the one that is installed"})
	}
	if forGuestsMiB+hostMiB > x.TotalMiB {
		found = append(found, Finding{Severity: Critical, Summary: fmt.Sprintf("memory_for_guests_mib is %d, and this host has %d MiB", forGuestsMiB, x.TotalMiB),
			Impact: "guests that are placed here do not start", Remedy: fmt.Sprintf("set it to %d at most: dom0 needs some itself", max(0, x.TotalMiB-hostMiB))})
	}
	if left := x.TotalMiB - x.Dom0MiB; forGuestsMiB > left && forGuestsMiB+hostMiB <= x.TotalMiB {
		found = append(found, Finding{Severity: Critical, Summary: fmt.Sprintf("dom0 has %d of the host's %d MiB, and guests may take %d", x.Dom0MiB, x.TotalMiB, forGuestsMiB),
			Impact: "a guest that is placed here does not start", Remedy: fmt.Sprintf("give dom0 a fixed part: dom0_mem=%dM,max:%dM in GRUB_CMDLINE_XEN_DEFAULT", hostMiB, hostMiB)})
	}
	return found
}
