package migrator

import (
	"fmt"
	"os"
	"time"
)

// timerSlack is how late Linux may fire the timers of the migrator's threads. A large value saves CPU time.
// While there is work, the Go runtime's sysmon thread sleeps for 20 µs at a time, and by default Linux wakes it about
// 50 µs late. That makes 14,000 wakeups per second, each with an interrupt and two context switches. On two cores of a
// virtual machine, they took a fifth of the CPU time of an idle guest's move. With this slack, there are 1,000 wakeups
// per second. The process's own timers fire at most 1 ms later, which is harmless: Go's timers have millisecond
// resolution (epoll_wait), and the margin of a downtime budget is at least 20 ms.
const timerSlack = time.Millisecond

// slackTimers sets the timer slack of all threads of this process. New threads inherit it (prctl(2),
// PR_SET_TIMERSLACK). Errors are ignored, because they only cost CPU time.
func slackTimers(slack time.Duration) {
	for _, thread := range threads() {
		_ = os.WriteFile(timerSlackPath(thread), fmt.Append(nil, slack.Nanoseconds()), 0)
	}
}

// timerSlackPath returns a thread's timerslack_ns file. proc(5) documents it for processes, but any thread ID works.
func timerSlackPath(thread string) string { return "/proc/" + thread + "/timerslack_ns" }
