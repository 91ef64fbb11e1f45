package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"bumpless/appliance/host/latency"
)

// timing holds the host settings that can delay a vCPU even when it has a dedicated CPU.
type timing struct {
	governors map[string][]int // CPUs by their frequency governor
	slowest   wake             // the slowest idle state that the guests' CPUs may enter
	siblings  []int            // host CPUs that share a core with a guest's CPU
	clock     string           // clocksource
	throttled int              // µs of each second that realtime threads may run; -1 means no limit
	virtual   bool             // this host is a virtual machine itself
}

// wake is the exit latency in µs and the name of a CPU idle state.
type wake struct {
	us    int
	state string
}

const cpuDir = "/sys/devices/system/cpu"

func (m *machine) checkRealtime(context.Context) []Finding {
	guests := m.self.GuestCPUs
	if len(guests) == 0 {
		return []Finding{fine("no CPUs are reserved for guests here (no guest_cpus), " +
			"so their timing is not guaranteed")}
	}
	t, err := readTiming("/", guests)
	if err != nil {
		return []Finding{notChecked("the timing of the guests' CPUs", err, "")}
	}
	return evaluateTiming(t)
}

// readTiming reads the timing settings of cpus from the files below root. It ignores files that do not exist.
func readTiming(root string, cpus []int) (timing, error) {
	t := timing{governors: map[string][]int{}}
	var failed []error
	read := func(path string) string {
		b, err := os.ReadFile(filepath.Join(root, path))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			failed = append(failed, err)
		}
		return strings.TrimSpace(string(b))
	}
	for _, c := range cpus {
		dir := fmt.Sprintf("%s/cpu%d", cpuDir, c)
		if g := read(dir + "/cpufreq/scaling_governor"); g != "" {
			t.governors[g] = append(t.governors[g], c)
		}
		states, _ := filepath.Glob(filepath.Join(root, dir, "cpuidle/state*")) // the pattern is well formed
		for _, state := range states {
			state = strings.TrimPrefix(state, strings.TrimSuffix(root, "/"))
			us, _ := strconv.Atoi(read(state + "/latency"))
			if read(state+"/disable") != "1" && us > t.slowest.us {
				t.slowest = wake{us, read(state + "/name")}
			}
		}
		siblings, err := parseCPUs(read(dir + "/topology/thread_siblings_list"))
		failed = append(failed, err)
		for _, s := range siblings {
			if !slices.Contains(cpus, s) && !slices.Contains(t.siblings, s) {
				t.siblings = append(t.siblings, s)
			}
		}
	}
	t.clock = read("/sys/devices/system/clocksource/clocksource0/current_clocksource")
	t.throttled, _ = strconv.Atoi(read("/proc/sys/kernel/sched_rt_runtime_us"))
	t.virtual = strings.Contains(read("/proc/cpuinfo"), " hypervisor")
	return t, errors.Join(failed...)
}

func evaluateTiming(t timing) (found []Finding) {
	warn := func(what, why, do string) {
		found = append(found, Finding{Severity: Warning, Summary: what, Impact: why, Remedy: do})
	}
	for _, governor := range slices.Sorted(maps.Keys(t.governors)) {
		if governor != "performance" {
			warn(fmt.Sprintf("the frequency governor of CPUs %v is %s", t.governors[governor], governor),
				"a guest that wakes up runs slowly at first",
				remedy(
					"`cpupower frequency-set -g performance`, and the same at each boot, "+
						"as by tuned's profile realtime-virtual-host",
					"select the profile for maximum performance in the firmware"))
		}
	}
	if t.slowest.us > latency.VendorsUs {
		warn(fmt.Sprintf("the guests' CPUs may enter idle state %s, and need %d µs to wake up", t.slowest.state,
			t.slowest.us), "each interrupt and timer of a guest can be late by that time",
			remedy(
				fmt.Sprintf("`cpupower idle-set -D %d`, and the same at each boot", latency.VendorsUs),
				"disable the deep C-states in the firmware"))
	}
	if len(t.siblings) > 0 {
		warn(fmt.Sprintf("CPUs %v share cores with the guests' CPUs (SMT)", t.siblings),
			"programs on those CPUs slow the guests down",
			remedy(
				"add them to guest_cpus, or disable SMT: `echo off > /sys/devices/system/cpu/smt/control`",
				"add them to guest_cpus, or disable SMT in the firmware"))
	}
	if slices.Contains([]string{"hpet", "acpi_pm", "jiffies"}, t.clock) {
		warn("the host's clocksource is "+t.clock, "each read of the clock takes a microsecond or more",
			remedy(
				"find out why the kernel rejected the TSC (`dmesg | grep -i tsc`), and check for a firmware update",
				"check for a firmware update, because the kernel has rejected the TSC"))
	}
	if t.throttled >= 0 {
		warn(fmt.Sprintf("realtime threads may run for only %d µs of each second", t.throttled),
			"a realtime guest that is always busy is stopped for the rest of each second",
			remedy(
				"`sysctl kernel.sched_rt_runtime_us=-1`, and the same in /etc/sysctl.d",
				"an appliance has no setting for this: do not run a realtime guest that is always busy"))
	}
	if t.virtual {
		warn("this host is a virtual machine", "the underlying hypervisor can delay guests at any time",
			"run protection guests on a physical server")
	}
	return ifNone(found, fine("no known setting delays the guests' CPUs; "+
		"`bumpless host latency HOST` measures the latency"))
}
