package doctor

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// maxCPU is the highest CPU number that a CPU list may contain. The configuration has the same limit.
const maxCPU = 1023

// cpus describes the CPUs of this host.
type cpus struct {
	online   []int
	services []int // the CPUs on which systemd lets services run
}

func (m *machine) checkCPUs(context.Context) []Finding {
	online, err := listOf("/sys/devices/system/cpu/online")
	if err != nil {
		return []Finding{notChecked("the CPUs", err, "")}
	}
	c := cpus{online: online}
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(1, &set); err != nil {
		return []Finding{notChecked("the CPUs of services", err, "run it as root")}
	}
	for i := range maxCPU + 1 {
		if set.IsSet(i) {
			c.services = append(c.services, i)
		}
	}
	return evaluateCPUs(m.self.GuestCPUs, c)
}

func listOf(file string) ([]int, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return parseCPUs(strings.TrimSpace(string(b)))
}

// parseCPUs reads a list such as 0-3,6 (kernel, Documentation/admin-guide/cputopology.rst).
func parseCPUs(text string) (list []int, err error) {
	if text == "" {
		return nil, nil
	}
	for _, part := range strings.Split(text, ",") {
		low, high, ranged := strings.Cut(part, "-")
		from, err := strconv.Atoi(low)
		to := from
		if err == nil && ranged {
			to, err = strconv.Atoi(high)
		}
		if err != nil || from < 0 || to < from || to > maxCPU {
			return nil, fmt.Errorf("invalid CPU list %.60q", text)
		}
		for i := from; i <= to; i++ {
			list = append(list, i)
		}
	}
	return list, nil
}

// evaluateCPUs checks the CPUs that are reserved for guests. Isolated CPUs (isolcpus) work too, because each vCPU is
// pinned to one CPU.
func evaluateCPUs(guests []int, c cpus) (found []Finding) {
	if len(guests) == 0 {
		return []Finding{fine("guests share all %d CPUs with the host (no guest_cpus)", len(c.online))}
	}
	missing, free := without(guests, c.online), without(c.online, guests)
	if len(missing) > 0 {
		return []Finding{{
			Severity: Critical,
			Summary:  fmt.Sprintf("guest_cpus names CPUs %v, which this host does not have", missing),
			Impact:   "no guest starts here",
			Remedy:   fmt.Sprintf("choose guest_cpus from %v", c.online),
		}}
	}
	if len(free) == 0 {
		found = append(found, Finding{
			Severity: Warning,
			Summary:  "guest_cpus names all CPUs of this host",
			Impact:   "a move takes CPU time from the guests",
			Remedy:   "leave one or two CPUs to the host",
		})
	}
	if shared := without(guests, without(guests, c.services)); len(shared) > 0 && len(free) > 0 {
		found = append(found, Finding{
			Severity: Warning,
			Summary:  fmt.Sprintf("services of this host run on the guests' CPUs %v", shared),
			Impact:   "they take time from protection functions",
			Remedy: remedy(
				fmt.Sprintf("set `CPUAffinity=%s` in /etc/systemd/system.conf, then reboot",
					strings.Trim(fmt.Sprint(free), "[]")),
				"remove guest_cpus, or accept the delays: an appliance has no setting for the CPUs of its services"),
		})
	}
	return ifNone(found, fine("CPUs %v are reserved for guests", guests))
}

// without returns the numbers in list that are not in other.
func without(list, other []int) []int {
	return slices.DeleteFunc(slices.Clone(list), func(i int) bool { return slices.Contains(other, i) })
}
