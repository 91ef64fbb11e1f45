//go:build faults

package system

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/cli/console"
)

// unwell releases have a daemon that ends at once, and a short time to be healthy.
const unwell = ".unwell"

func init() {
	if strings.HasSuffix(runningVersion(), unwell) {
		daemonVerb, healthWait = "no-such-verb", 20*time.Second
	}
}

// faultCommands break the daemon of a release that was built with the tag "faults", so
// that a test sees from outside what follows.
func (m *machine) faultCommands() []console.Command {
	return []console.Command{{Use: "fault kill|hang|starve", Short: "break the daemon, for tests", Run: func(out io.Writer, args []string) error {
		faults := map[string]func() error{"kill": killForever, "hang": hang, "starve": starve}
		if len(args) != 1 || faults[args[0]] == nil {
			return errors.New("say `fault kill`, `fault hang` or `fault starve`")
		}
		m.log.Warn("a fault is ordered", "fault", args[0])
		return faults[args[0]]()
	}}}
}

// killForever kills the daemon each time that it comes back.
func killForever() error {
	go func() {
		for ; ; time.Sleep(20 * time.Millisecond) {
			_ = signalDaemon(unix.SIGKILL) // it is not back yet
		}
	}()
	return nil
}

func hang() error { return signalDaemon(unix.SIGSTOP) }

// starve leaves the daemon 1 ms of a CPU in each second (Documentation/admin-guide/
// cgroup-v2.rst, cpu.max).
func starve() error {
	const root, group = "/sys/fs/cgroup", "/sys/fs/cgroup/starved"
	pid, err := daemonProcess()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(group, 0o755); err != nil {
		return err
	}
	for _, w := range [][2]string{{root + "/cgroup.subtree_control", "+cpu"}, {group + "/cpu.max", "1000 1000000"}, {group + "/cgroup.procs", strconv.Itoa(pid)}} {
		if err := os.WriteFile(w[0], []byte(w[1]), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func signalDaemon(signal unix.Signal) error {
	pid, err := daemonProcess()
	if err != nil {
		return err
	}
	return unix.Kill(pid, signal)
}

func daemonProcess() (int, error) {
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return 0, err
	}
	for _, file := range files {
		if line, _ := os.ReadFile(file); strings.HasPrefix(string(line), program+"\x00"+daemonVerb+"\x00") {
			return strconv.Atoi(filepath.Base(filepath.Dir(file)))
		}
	}
	return 0, fmt.Errorf("no daemon runs")
}
