package gateway

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// threads of this process, by their numbers in /proc.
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

// dom0Nice is the priority of a gateway in dom0, and of the xl that it starts. Its domains leave dom0
// a part of the CPUs, and a move takes all of it for a minute: the daemon, which renews the leases
// and pets the watchdog, comes first.
const dom0Nice = 10

// lowerPriority of all threads of this process. New threads and processes have that of the thread that
// makes them (setpriority(2)).
func lowerPriority(nice int) {
	for _, thread := range threads() {
		if id, err := strconv.Atoi(thread); err == nil {
			_ = unix.Setpriority(unix.PRIO_PROCESS, id, nice) // the thread has ended: else it is always allowed
		}
	}
}
