package qemu

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

// A host's guest_cpus are reserved for vCPU threads. Everything else runs on the other CPUs: the daemon, the
// migrators of moves, and the QEMU threads that do I/O, allocate memory and migrate. A move therefore takes no CPU
// time from a guest, even if the guest keeps its CPU busy.

// initialAffinity returns the CPUs that this process had before the first call of KeepOff.
var initialAffinity = sync.OnceValues(func() (set unix.CPUSet, err error) {
	err = unix.SchedGetaffinity(0, &set)
	return set, err
})

// KeepOff moves this process, and the processes that it starts later, off the given CPUs. CPUs that an earlier call
// excluded become usable again. If no CPU would be left, the process may use all CPUs.
func KeepOff(cpus []int) error {
	all, err := initialAffinity()
	if err != nil {
		return fmt.Errorf("read CPU affinity: %w", err)
	}
	others := all
	for _, c := range cpus {
		others.Clear(c)
	}
	if others.Count() == 0 {
		others = all
	}
	if err := eachThread("/proc/self/task",
		func(thread int) error { return unix.SchedSetaffinity(thread, &others) }); err != nil {
		return fmt.Errorf("move this process off the guests' CPUs %v: %w", cpus, err)
	}
	return nil
}

// eachThread calls do for every thread in a /proc/PID/task directory, including threads created meanwhile.
func eachThread(tasks string, do func(thread int) error) error {
	done := map[string]bool{}
	for more := true; more; {
		more = false
		list, err := os.ReadDir(tasks)
		if err != nil {
			return err
		}
		for _, t := range list {
			if done[t.Name()] {
				continue
			}
			done[t.Name()], more = true, true
			thread, err := strconv.Atoi(t.Name())
			if err == nil {
				err = do(thread)
			}
			if err != nil && !errors.Is(err, unix.ESRCH) { // ESRCH means that the thread has exited
				return err
			}
		}
	}
	return nil
}

// isolatedCPUs lists the CPUs that the kernel excludes from load balancing (isolcpus=). Two threads that are allowed
// on several such CPUs stay together on one while the others idle.
const isolatedCPUs = "/sys/devices/system/cpu/isolated"

// fifoPriority is the default SCHED_FIFO priority of a realtime guest's vCPUs. It is above all normal threads and
// below the kernel's realtime threads.
const fifoPriority = 1

// pin sets the CPU affinity of an instance's vCPUs. If the guest has dedicated CPUs or the guest CPUs are isolated,
// each vCPU is pinned to one CPU. Otherwise each vCPU may use all free guest CPUs, and the kernel balances them.
func (r *Runner) pin(ctx context.Context, dir string, s vm.Spec) error {
	if len(s.HostCPUs) == 0 {
		return nil
	}
	text, err := os.ReadFile(isolatedCPUs)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read which CPUs are isolated: %w", err)
	}
	threads, err := vcpuThreads(ctx, dir)
	if err != nil {
		return err
	}
	isolated := parseCPUs(string(text))
	own := s.CPUs == config.CPUsDedicated || s.CPUs == config.CPUsRealtime
	r.pinning.Lock() // keep the lock until the vCPUs are pinned, so that the next guest sees which CPUs are taken
	defer r.pinning.Unlock()
	used, err := r.pinned()
	if err != nil {
		return err
	}
	if !own && slices.ContainsFunc(s.HostCPUs, func(c int) bool { return !isolated[c] }) {
		free := slices.DeleteFunc(slices.Clone(s.HostCPUs), func(c int) bool { return used[c] > 0 })
		if len(free) == 0 {
			free = s.HostCPUs
		}
		for _, thread := range threads {
			if err := pinThread(thread, free); err != nil {
				return err
			}
		}
		return nil
	}
	for vcpu, thread := range threads {
		cpu := chooseCPU(s, vcpu, used)
		if own && used[cpu] > 0 {
			return fmt.Errorf("the guest needs %d CPUs of its own (cpus: %s), but %w: %d of guest_cpus are in use",
				len(threads), s.CPUs, vm.ErrCPUsTaken, len(used))
		}
		used[cpu]++
		if own {
			if err := r.keepOthersOff(cpu); err != nil {
				return err
			}
		}
		if err := pinThread(thread, []int{cpu}); err != nil {
			return err
		}
		if s.CPUs != config.CPUsRealtime {
			continue
		}
		fifo := unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: uint32(cmp.Or(s.RealtimePriority, fifoPriority))}
		if err := unix.SchedSetAttr(thread, &fifo, 0); err != nil {
			return fmt.Errorf("set realtime scheduling for the guest's vCPUs: %w", err)
		}
	}
	return nil
}

func vcpuThreads(ctx context.Context, dir string) (threads []int, err error) {
	q, err := qmp.Dial(ctx, filepath.Join(dir, vm.DaemonSocket))
	if err != nil {
		return nil, err
	}
	defer q.Close()
	var vcpus []struct {
		Thread int `json:"thread-id"`
	}
	if err := q.Execute(ctx, "query-cpus-fast", nil, &vcpus); err != nil {
		return nil, err
	}
	for _, v := range vcpus {
		threads = append(threads, v.Thread)
	}
	return threads, nil
}

func pinThread(thread int, cpus []int) error {
	var set unix.CPUSet
	for _, c := range cpus {
		set.Set(c)
	}
	if err := unix.SchedSetaffinity(thread, &set); err != nil {
		return fmt.Errorf("pin the guest to CPUs %v (guest_cpus): %w", cpus, err)
	}
	return nil
}

// chooseCPU returns the host CPU for a vCPU: its preferred CPU if that is a free guest CPU, and otherwise the least
// used one.
func chooseCPU(s vm.Spec, vcpu int, used map[int]int) int {
	if vcpu < len(s.PreferredCPUs) {
		if cpu := s.PreferredCPUs[vcpu]; used[cpu] == 0 && slices.Contains(s.HostCPUs, cpu) {
			return cpu
		}
	}
	return leastUsed(s.HostCPUs, used)
}

// leastUsed returns the CPU with the fewest pinned threads. On a tie it returns the first.
func leastUsed(cpus []int, used map[int]int) int {
	return slices.MinFunc(cpus, func(a, b int) int { return used[a] - used[b] })
}

// keepOthersOff reserves a host CPU for one vCPU. It removes that CPU from the affinity of every QEMU thread that may
// run on several CPUs.
func (r *Runner) keepOthersOff(cpu int) error {
	return r.eachInstanceThread(func(thread int, set unix.CPUSet) error {
		if set.Count() < 2 || !set.IsSet(cpu) {
			return nil
		}
		set.Clear(cpu)
		return unix.SchedSetaffinity(thread, &set)
	})
}

// pinned returns, for each CPU, the number of instance threads that are pinned to that CPU alone.
func (r *Runner) pinned() (map[int]int, error) {
	used := map[int]int{}
	err := r.eachInstanceThread(func(_ int, set unix.CPUSet) error {
		for cpu := range maxCPUs {
			if set.Count() == 1 && set.IsSet(cpu) {
				used[cpu]++
			}
		}
		return nil
	})
	return used, err
}

// eachInstanceThread calls do for every thread of every instance on this host, with the thread's CPU affinity.
func (r *Runner) eachInstanceThread(do func(thread int, set unix.CPUSet) error) error {
	instances, err := r.Find()
	if err != nil {
		return err
	}
	for _, c := range instances {
		err := eachThread(fmt.Sprintf("/proc/%d/task", c.PID), func(thread int) error {
			var set unix.CPUSet
			if err := unix.SchedGetaffinity(thread, &set); err != nil {
				return err
			}
			return do(thread, set)
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // ErrNotExist means that the process has exited
			return fmt.Errorf("access the CPU affinity of guest %s: %w", c.Guest, err)
		}
	}
	return nil
}

// maxCPUs is the number of CPUs that a unix.CPUSet can hold.
const maxCPUs = 1024

// parseCPUs parses a CPU list in the kernel's format, such as 2-5,8.
func parseCPUs(text string) map[int]bool {
	set := map[int]bool{}
	for _, part := range strings.Split(strings.TrimSpace(text), ",") {
		first, last, ranged := strings.Cut(part, "-")
		from, err := strconv.Atoi(first)
		if err != nil {
			continue // an empty list, or a flag such as nohz
		}
		to := from
		if ranged {
			to, _ = strconv.Atoi(last)
		}
		for c := from; c <= min(to, maxCPUs-1); c++ {
			set[c] = true
		}
	}
	return set
}
