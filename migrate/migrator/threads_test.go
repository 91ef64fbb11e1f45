package migrator

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestDom0PriorityIsLowered(t *testing.T) {
	defer lowerPriority(0)
	lowerPriority(dom0Nice)
	for _, thread := range threads() {
		id, err := strconv.Atoi(thread)
		must(t, err)
		// The system call returns 20 minus the nice value.
		if got, err := unix.Getpriority(unix.PRIO_PROCESS, id); err != nil || 20-got != dom0Nice {
			t.Errorf("thread %s has the priority %d, %v; want %d", thread, 20-got, err, dom0Nice)
		}
	}
	out, err := exec.Command("nice").Output()
	must(t, err)
	if got := strings.TrimSpace(string(out)); got != strconv.Itoa(dom0Nice) {
		t.Errorf("a program that the migrator starts has the priority %s; want %d", got, dom0Nice)
	}
}
