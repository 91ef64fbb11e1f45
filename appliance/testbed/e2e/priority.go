package e2e

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Nice values for the processes of a test. Daemons get the highest priority, as on real hosts: they need little CPU
// time, but lose their leases if they have to wait for it. Guests come second, before all other programs of the
// machine. Only root can raise priorities; for other users the functions below have no effect.
const (
	testNice  = -20
	guestNice = -5
)

// raiseThread raises the priority of the calling thread, and of the processes that it starts.
func raiseThread() { _ = unix.Setpriority(unix.PRIO_PROCESS, 0, testNice) }

// raiseSession sets the priority of a process's session. With autogroups (sched(7)) the kernel divides the CPUs among
// sessions first, and a new session has the nice value 0.
func raiseSession(pid, nice int) {
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/autogroup", pid), []byte(strconv.Itoa(nice)), 0)
}

// raiseGuests raises the CPU priority of every session (setsid(2)) that the test process with the given ID starts,
// until done is closed. Each QEMU runs in its own session.
func raiseGuests(test int, done <-chan struct{}) {
	raised := map[int]bool{test: true}
	for tick := time.Tick(time.Second); ; {
		select {
		case <-done:
			return
		case <-tick:
		}
		for _, pid := range descendants(test) {
			if session, err := unix.Getsid(pid); err == nil && !raised[session] {
				raised[session] = true
				raiseSession(pid, guestNice)
			}
		}
	}
}

// descendants returns the IDs of a process's children, their children, and so on.
func descendants(pid int) (pids []int) {
	threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid)) // it may have exited
	for _, thread := range threads {
		children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/children", pid, thread.Name()))
		for field := range strings.FieldsSeq(string(children)) {
			if child, err := strconv.Atoi(field); err == nil {
				pids = append(append(pids, child), descendants(child)...)
			}
		}
	}
	return pids
}
