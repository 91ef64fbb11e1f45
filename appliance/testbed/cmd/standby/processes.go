package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// process is a process of a host. pid is its ID as this program sees it.
type process struct {
	pid  int
	args []string
}

func (p process) file(name string) string { return fmt.Sprintf("/proc/%d/%s", p.pid, name) }

func isQEMU(p process) bool { return strings.Contains(p.args[0], "qemu-system") }

// isMigrator returns a function that accepts migrators with one of the roles.
func isMigrator(roles ...string) func(process) bool {
	return func(p process) bool {
		return len(p.args) > 2 && p.args[1] == "migrator" && slices.Contains(roles, p.args[2])
	}
}

const source, destination = "source", "destination"

func anyProcess(process) bool { return true }

// processes returns the matching processes of the hosts. It omits a process that exits meanwhile.
func (s *site) processes(match func(process) bool, hosts ...string) (list []process) {
	namespace := func(pid int) string {
		link, _ := os.Readlink(process{pid: pid}.file("ns/pid"))
		return link
	}
	var theirs []string
	for _, host := range hosts {
		theirs = append(theirs, namespace(s.Bed.Host(host).PID()))
	}
	dirs, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range dirs {
		pid, _ := strconv.Atoi(filepath.Base(dir))
		line, _ := os.ReadFile(dir + "/cmdline")
		p := process{pid, strings.Split(string(line), "\x00")}
		if len(line) > 0 && match(p) && slices.Contains(theirs, namespace(pid)) {
			list = append(list, p)
		}
	}
	return list
}

// mib returns a field of a file like /proc/meminfo, in MiB. It returns 0 if the file's process has exited.
func mib(path, field string) float64 {
	b, _ := os.ReadFile(path)
	_, rest, _ := strings.Cut(string(b), field+":")
	var kib float64
	_, _ = fmt.Sscan(rest, &kib)
	return kib / 1024
}

// ownMiB returns the private memory of the processes. That excludes the guest's RAM, which is a shared file.
func ownMiB(list []process) (sum float64) {
	for _, p := range list {
		sum += mib(p.file("status"), "RssAnon")
	}
	return sum
}

// cpuTime returns the name and the CPU time in a stat file of /proc, or nothing if its process has exited.
func cpuTime(path string) (name string, used time.Duration) {
	b, _ := os.ReadFile(path)
	end := bytes.LastIndexByte(b, ')')
	if end < 0 {
		return "", 0
	}
	for _, field := range strings.Fields(string(b[end+1:]))[11:13] { // utime and stime, in ticks of 10 ms
		ticks, _ := strconv.Atoi(field)
		used += time.Duration(ticks) * 10 * time.Millisecond
	}
	return string(b[bytes.IndexByte(b, '(')+1 : end]), used
}

// cpuS returns the CPU time of the processes in seconds.
func cpuS(list []process) (sum float64) {
	for _, p := range list {
		_, used := cpuTime(p.file("stat"))
		sum += used.Seconds()
	}
	return sum
}

// serversCPU returns the CPU time of the guest's vCPU, and the CPU time of everything else on both servers.
func (s *site) serversCPU() (vcpu, rest time.Duration) {
	for _, p := range s.processes(anyProcess, servers...) {
		_, used := cpuTime(p.file("stat"))
		rest += used
		threads, _ := filepath.Glob(p.file("task/*/stat")) // the pattern is valid
		for _, thread := range threads {
			if name, used := cpuTime(thread); strings.HasSuffix(name, "/TCG") {
				vcpu, rest = vcpu+used, rest-used
			}
		}
	}
	return vcpu, rest
}

// every calls f at the given interval until stop is called. stop waits for a call in progress.
func every(interval time.Duration, f func()) (stop func()) {
	end, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for tick := time.Tick(interval); ; f() {
			select {
			case <-end:
				return
			case <-tick:
			}
		}
	}()
	return func() { close(end); <-done }
}

// A measurement needs spareMiB beside two copies of the guest. It is abandoned if less than leastMiB remain.
const spareMiB, leastMiB = 2048, 512

// withMemory calls measure if this machine has the memory for a guest on two servers, and cancels it before the memory
// runs out.
func withMemory(ctx context.Context, guestMiB int, measure func(context.Context) error) error {
	free := func() int { return int(mib("/proc/meminfo", "MemAvailable")) }
	if needed := 2*guestMiB + spareMiB; free() < needed {
		return fmt.Errorf("two copies of the guest need %d MiB, and this machine has %d MiB free; "+
			"end other programs, or choose smaller SIZES", needed, free())
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer every(100*time.Millisecond, func() {
		if free() < leastMiB {
			cancel(fmt.Errorf("this machine has less than %d MiB free; choose smaller SIZES", leastMiB))
		}
	})()
	return measure(ctx)
}
