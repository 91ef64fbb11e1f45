package doctor

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"
)

// hostMiB is what the host itself needs at least: kernel, daemon, a move's gateway.
const hostMiB = 512

func (m *machine) checkMemory(context.Context) []Finding {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return []Finding{notChecked("the memory", err, "")}
	}
	return judgeMemory(m.self.MemoryForGuestsMiB, int(info.Totalram*uint64(info.Unit)>>20))
}

func judgeMemory(forGuestsMiB, totalMiB int) []Finding {
	if forGuestsMiB+hostMiB > totalMiB {
		return []Finding{{Severity: Critical, Summary: fmt.Sprintf("memory_for_guests_mib is %d, and this host has %d MiB", forGuestsMiB, totalMiB),
			Impact: "guests that are placed here do not start, or the kernel kills one", Remedy: fmt.Sprintf("set it to %d at most: the host needs some itself", max(0, totalMiB-hostMiB))}}
	}
	return []Finding{fine("%d of %d MiB are for guests", forGuestsMiB, totalMiB)}
}
