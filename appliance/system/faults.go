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

// unwell is the version suffix of a deliberately broken test release. Its daemon exits immediately, and its health
// check has a short timeout.
const unwell = ".unwell"

func init() {
	if strings.HasSuffix(runningVersion(), unwell) {
		daemonCommand, healthTimeout = "no-such-command", 20*time.Second
	}
}

// faultCommands returns console commands that inject faults into the daemon, so that tests can observe the recovery.
// They exist only in builds with the tag "faults".
func (m *machine) faultCommands() []console.Command {
	return []console.Command{{
		Use:   "fault kill|hang|starve|freeze",
		Short: "break the daemon, for tests",
		Run: func(out io.Writer, args []string) error {
			faults := map[string]func() error{"kill": killForever, "hang": hang, "starve": starve, "freeze": freeze}
			if len(args) != 1 || faults[args[0]] == nil {
				return errors.New("usage: `fault kill`, `fault hang`, `fault starve` or `fault freeze`")
			}
			m.log.Warn("injecting a fault into the daemon", "fault", args[0])
			return faults[args[0]]()
		},
	}}
}

// killForever kills the daemon every time it restarts.
func killForever() error {
	go func() {
		for ; ; time.Sleep(20 * time.Millisecond) {
			_ = signalProcess(daemonCommand, unix.SIGKILL) // fails while the daemon has not restarted yet
		}
	}()
	return nil
}

func hang() error { return signalProcess(daemonCommand, unix.SIGSTOP) }

// freeze suspends both the daemon and the helper process that pets the watchdog, so that neither can restart the other.
func freeze() error { return errors.Join(hang(), signalProcess("watchdog-holder", unix.SIGSTOP)) }

// starve limits the daemon to 1 ms of CPU time per second (see cpu.max in Documentation/admin-guide/cgroup-v2.rst).
func starve() error {
	const root, group = "/sys/fs/cgroup", "/sys/fs/cgroup/starved"
	pid, err := findProcess(daemonCommand)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(group, 0o755); err != nil {
		return err
	}
	for _, w := range [][2]string{{root + "/cgroup.subtree_control", "+cpu"}, {group + "/cpu.max", "1000 1000000"},
		{group + "/cgroup.procs", strconv.Itoa(pid)}} {
		if err := os.WriteFile(w[0], []byte(w[1]), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func signalProcess(command string, signal unix.Signal) error {
	pid, err := findProcess(command)
	if err != nil {
		return err
	}
	return unix.Kill(pid, signal)
}

// findProcess returns the ID of the process that runs a subcommand of this program.
func findProcess(command string) (int, error) {
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return 0, err
	}
	for _, file := range files {
		if line, _ := os.ReadFile(file); strings.HasPrefix(string(line), program+"\x00"+command+"\x00") {
			return strconv.Atoi(filepath.Base(filepath.Dir(file)))
		}
	}
	return 0, fmt.Errorf("no process runs `bumpless %s`", command)
}
