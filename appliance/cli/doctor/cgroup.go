package doctor

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func (m *machine) checkLimits(context.Context) []Finding { return []Finding{judgeLimits("/")} }

// judgeLimits: whether the kernel divides what the host has by control groups of version 2.
func judgeLimits(root string) Finding {
	b, _ := os.ReadFile(filepath.Join(root, "sys/fs/cgroup/cgroup.controllers")) // not there: version 1
	var missing []string
	for _, name := range []string{"cpu", "memory", "io"} {
		if !slices.Contains(strings.Fields(string(b)), name) {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 {
		return fine("control groups can keep other programs from the guests' CPU time, memory and disks")
	}
	return Finding{Severity: Warning, Summary: "the kernel has no control groups (version 2) for " + strings.Join(missing, ", "),
		Impact: "other programs on this host may take what guests need", Remedy: "boot with `systemd.unified_cgroup_hierarchy=1`; until then run nothing else on this host"}
}
