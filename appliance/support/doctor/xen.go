package doctor

import (
	"context"
	"fmt"
	"path/filepath"

	"bumpless/appliance/vm/xen"
)

// checkXen checks a host whose hypervisor is Xen.
func (m *machine) checkXen(ctx context.Context) []Finding {
	info, err := (&xen.Runner{Binary: xen.Program}).Host(ctx)
	if err != nil {
		return []Finding{{
			Severity: Critical,
			Summary:  err.Error(),
			Impact:   "no guest starts here",
			Remedy: "`apt install xen-system-amd64`, and boot the entry with Xen; " +
				"or set hypervisor: qemu for this host",
		}}
	}
	return append(evaluateXen(info, m.self.MemoryForGuestsMiB), checkXendomains("/etc")...)
}

// checkXendomains checks that Debian's xendomains service is disabled. That service saves every domain when dom0 shuts
// down, and restores it at the next boot.
func checkXendomains(etc string) []Finding {
	links, _ := filepath.Glob(filepath.Join(etc, "rc[2-5].d/S*xendomains")) // the pattern is well formed
	units, _ := filepath.Glob(filepath.Join(etc, "systemd/system/*.wants/xendomains.service"))
	if len(links)+len(units) == 0 {
		return nil
	}
	return []Finding{{
		Severity: Critical,
		Summary:  "the service xendomains is enabled",
		Impact: "it restores guests when dom0 boots, even if they now run on another host, " +
			"so they would run twice on the same disks",
		Remedy: "`systemctl disable xendomains`, stop it while no guest runs here, " +
			"and empty /var/lib/xen/save and /etc/xen/auto",
	}}
}

func evaluateXen(x xen.Info, forGuestsMiB int) []Finding {
	found := []Finding{fine("Xen %s answers", x.Version)}
	if !x.PVH {
		found = append(found, Finding{
			Severity: Critical,
			Summary:  "Xen cannot use the CPU's virtualization with nested page tables",
			Impact:   "no guest starts here: they are of type PVH",
			Remedy:   "switch on VT-x or AMD-V in the firmware",
		})
	}
	if !x.Disks {
		found = append(found, Finding{
			Severity: Warning,
			Summary:  "dom0's kernel finds no module xen-blkback",
			Impact:   "guests with disks do not start here",
			Remedy: "`apt install --reinstall linux-image-$(uname -r)`; " +
				"if that package is no longer available, boot the installed kernel",
		})
	}
	if forGuestsMiB+hostMiB > x.TotalMiB {
		found = append(found, Finding{
			Severity: Critical,
			Summary:  fmt.Sprintf("memory_for_guests_mib is %d, and this host has %d MiB", forGuestsMiB, x.TotalMiB),
			Impact:   "guests that are placed here do not start",
			Remedy:   fmt.Sprintf("set it to %d at most, because dom0 needs memory too", max(0, x.TotalMiB-hostMiB)),
		})
	}
	if left := x.TotalMiB - x.Dom0MiB; forGuestsMiB > left && forGuestsMiB+hostMiB <= x.TotalMiB {
		found = append(found, Finding{
			Severity: Critical,
			Summary: fmt.Sprintf("dom0 has %d of the host's %d MiB, and guests may take %d", x.Dom0MiB, x.TotalMiB,
				forGuestsMiB),
			Impact: "a guest that is placed here does not start",
			Remedy: fmt.Sprintf("limit dom0's memory: dom0_mem=%dM,max:%dM in GRUB_CMDLINE_XEN_DEFAULT", hostMiB,
				hostMiB),
		})
	}
	return found
}
