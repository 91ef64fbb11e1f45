package doctor

import (
	"context"
	"fmt"
	"os/exec"
	"strings"

	"bumpless/appliance/vm/xen"
)

// checkXenCPUs checks guest_cpus against Xen's CPU pool, because dom0 sees only its own CPUs.
func (m *machine) checkXenCPUs(ctx context.Context) []Finding {
	text, err := exec.CommandContext(ctx, xen.Program, "cpupool-list", "--cpus").Output()
	if err != nil {
		return []Finding{notChecked("the CPUs", fmt.Errorf("xl cpupool-list: %w", err), "see `xl info`")}
	}
	there, err := parsePool(string(text))
	if err != nil {
		return []Finding{notChecked("the CPUs", err, "see `xl cpupool-list --cpus`")}
	}
	return []Finding{evaluateXenCPUs(m.self.GuestCPUs, there)}
}

// parsePool returns the CPUs of Xen's first pool, which the guests use. text has a heading and then lines of the form
// NAME LIST (xl(1), cpupool-list).
func parsePool(text string) ([]int, error) {
	lines := strings.Split(text, "\n")
	if len(lines) > 1 {
		if words := strings.Fields(lines[1]); len(words) == 2 {
			return parseCPUs(words[1])
		}
	}
	return nil, fmt.Errorf("xl cpupool-list names no pool with CPUs: %.200q", text)
}

func evaluateXenCPUs(guests, there []int) Finding {
	if len(guests) == 0 {
		return fine("guests share all %d CPUs with dom0 (no guest_cpus)", len(there))
	}
	if missing := without(guests, there); len(missing) > 0 {
		return Finding{
			Severity: Critical,
			Summary:  fmt.Sprintf("guest_cpus names CPUs %v, which Xen does not have for guests", missing),
			Impact:   "a guest does not start on this host if Xen has none of the CPUs that are assigned to it",
			Remedy:   fmt.Sprintf("choose guest_cpus from %v", there),
		}
	}
	return fine("Xen has the CPUs %v for guests", guests)
}
