package doctor

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func (m *machine) checkLimits(context.Context) []Finding { return []Finding{evaluateLimits("/")} }

// evaluateLimits checks that the kernel has the cgroup v2 controllers for CPU, memory and I/O.
func evaluateLimits(root string) Finding {
	b, _ := os.ReadFile(filepath.Join(root, "sys/fs/cgroup/cgroup.controllers")) // the file is missing with cgroup v1
	var missing []string
	for _, name := range []string{"cpu", "memory", "io"} {
		if !slices.Contains(strings.Fields(string(b)), name) {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 {
		return fine("control groups can protect the guests' CPU time, memory and disk I/O from other programs")
	}
	return Finding{
		Severity: Warning,
		Summary:  "the kernel has no control groups (version 2) for " + strings.Join(missing, ", "),
		Impact:   "other programs on this host may take what guests need",
		Remedy: remedy(
			"boot with `systemd.unified_cgroup_hierarchy=1`; until then run nothing else on this host",
			reportDefect),
	}
}
