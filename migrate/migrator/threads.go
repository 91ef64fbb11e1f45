package migrator

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// threads returns the IDs of this process's threads, as listed in /proc.
func threads() (list []string) {
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return nil
	}
	for _, t := range tasks {
		list = append(list, t.Name())
	}
	return list
}

// dom0Nice is the nice value of the migrator in Xen's dom0, and of the xl tool that it starts. Dom0 has only
// some of the CPUs, and a move keeps all of them busy for a minute. The daemon must take precedence, because it renews
// the leases and pets the watchdog.
const dom0Nice = 10

// lowerPriority sets the nice value of all threads of this process. New threads and processes inherit it
// (setpriority(2)).
func lowerPriority(nice int) {
	for _, thread := range threads() {
		if id, err := strconv.Atoi(thread); err == nil {
			_ = unix.Setpriority(unix.PRIO_PROCESS, id, nice) // fails only if the thread has exited
		}
	}
}
