//go:build knownbugs

package doctor

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// Each host has followed all of the doctor's remedies, and still cannot keep a protection's deadlines on CPU 2.
func TestHostThatDelaysItsGuestsIsNotOK(t *testing.T) {
	tuned := map[string]string{
		"sys/kernel/realtime":                                             "1",
		"proc/version":                                                    "Linux version 6.12.0-rt-amd64 #1 SMP PREEMPT_RT",
		"proc/cmdline":                                                    "isolcpus=domain,managed_irq,2 nohz_full=2 rcu_nocbs=2 irqaffinity=0-1",
		"sys/devices/system/cpu/online":                                   "0-2",
		"sys/devices/system/cpu/isolated":                                 "2",
		"sys/devices/system/cpu/nohz_full":                                "2",
		"proc/irq/default_smp_affinity":                                   "3",
		"proc/irq/40/smp_affinity_list":                                   "0-1",
		"proc/irq/40/effective_affinity_list":                             "0",
		"proc/irq/40/eno1-TxRx-0/.dir":                                    "",
		"sys/devices/system/cpu/cpu2/cpufreq/scaling_governor":            "performance",
		"sys/devices/system/cpu/cpu2/topology/thread_siblings_list":       "2",
		"sys/devices/system/clocksource/clocksource0/current_clocksource": "tsc",
		"proc/sys/kernel/sched_rt_runtime_us":                             "-1",
	}
	for name, changes := range map[string]map[string]string{
		"Debian's default kernel": {
			"sys/kernel/realtime": "0", "proc/version": "Linux version 6.12.0-amd64 #1 SMP PREEMPT_DYNAMIC",
		},
		"no isolation": {
			"proc/cmdline": "quiet", "sys/devices/system/cpu/isolated": "", "sys/devices/system/cpu/nohz_full": "(null)",
		},
		"a network card interrupts the guest's CPU": {
			"proc/irq/40/smp_affinity_list": "0-2", "proc/irq/40/effective_affinity_list": "2",
		},
	} {
		root := t.TempDir()
		for _, files := range []map[string]string{tuned, changes} {
			for path, text := range files {
				file := filepath.Join(root, path)
				if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(file, []byte(text+"\n"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		host, err := readTiming(root, []int{2})
		if err != nil {
			t.Fatal(err)
		}
		found := evaluateTiming(host)
		if !slices.ContainsFunc(found, func(f Finding) bool { return f.Severity == Warning || f.Severity == Critical }) {
			t.Errorf("%s: the finding is %s: %s; want a warning", name, found[0].Severity, found[0].Summary)
		}
	}
}
