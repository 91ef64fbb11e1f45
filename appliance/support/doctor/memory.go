package doctor

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"
)

// hostMiB is the minimum memory that the host itself needs for the kernel, the daemon and a migrator.
const hostMiB = 512

func (m *machine) checkMemory(context.Context) []Finding {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return []Finding{notChecked("the memory", err, "")}
	}
	return evaluateMemory(m.self.MemoryForGuestsMiB, int(info.Totalram*uint64(info.Unit)>>20))
}

func evaluateMemory(forGuestsMiB, totalMiB int) []Finding {
	if forGuestsMiB+hostMiB > totalMiB {
		return []Finding{{
			Severity: Critical,
			Summary:  fmt.Sprintf("memory_for_guests_mib is %d, and this host has %d MiB", forGuestsMiB, totalMiB),
			Impact:   "guests that are placed here fail to start, or the kernel kills one of them",
			Remedy:   fmt.Sprintf("set it to %d at most, because the host needs memory too", max(0, totalMiB-hostMiB)),
		}}
	}
	return []Finding{fine("%d of %d MiB are for guests", forGuestsMiB, totalMiB)}
}
