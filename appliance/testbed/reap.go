package testbed

import (
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// own holds the child processes that an exec.Cmd waits for. The init process must not reap them itself.
var own = struct {
	sync.Mutex // held while a process starts, so that it is registered before it can be reaped
	pids       map[int]bool
}{pids: map[int]bool{}}

// startOwn starts cmd and registers it in own. The caller must call waitOwn.
func startOwn(cmd *exec.Cmd) error {
	own.Lock()
	defer own.Unlock()
	if err := cmd.Start(); err != nil {
		return err
	}
	own.pids[cmd.Process.Pid] = true
	return nil
}

func waitOwn(cmd *exec.Cmd) error {
	err := cmd.Wait()
	own.Lock()
	delete(own.pids, cmd.Process.Pid)
	own.Unlock()
	return err
}

// reapOrphans does the duty of an init process. It waits for orphaned processes, which would otherwise stay zombies.
func reapOrphans() {
	ended := make(chan os.Signal, 16)
	signal.Notify(ended, syscall.SIGCHLD)
	for range ended {
		own.Lock()
		for _, pid := range zombies() {
			if !own.pids[pid] {
				_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil) // fails if the process is not our child after all
			}
		}
		own.Unlock()
	}
}

// zombies returns the PIDs of the zombie processes whose parent is PID 1.
func zombies() []int {
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return nil
	}
	var pids []int
	for _, path := range stats {
		b, err := os.ReadFile(path)
		if err != nil {
			continue
		}
		// pid (comm) state ppid …; comm may hold anything (proc_pid_stat(5)).
		rest := string(b[strings.LastIndexByte(string(b), ')')+1:])
		f := strings.Fields(rest)
		if len(f) < 3 || f[0] != "Z" || f[1] != "1" {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path))); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}
