package qemu

import (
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

	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

// A host's guest_cpus are for its guests' vCPUs alone. All else runs on the others: the
// daemon, the gateways of moves, and the rest of QEMU, which does a guest's I/O, takes
// its memory and migrates it. So a move takes no CPU time from a guest, not even from one
// that keeps its CPU busy.

// initialAffinity returns the CPUs that this process had before the first call of KeepOff.
var initialAffinity = sync.OnceValues(func() (set unix.CPUSet, err error) {
	err = unix.SchedGetaffinity(0, &set)
	return set, err
})

// KeepOff moves this process, and the processes that it starts later, off the given CPUs. It gives back CPUs that
// an earlier call has taken. If no CPU would be left, the process may use all.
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
	if err := eachThread("/proc/self/task", func(thread int) error { return unix.SchedSetaffinity(thread, &others) }); err != nil {
		return fmt.Errorf("keep off the guests' CPUs %v: %w", cpus, err)
	}
	return nil
}

// eachThread does it to every thread, and to those that they make meanwhile.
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
			if err != nil && !errors.Is(err, unix.ESRCH) { // it ended
				return err
			}
		}
	}
	return nil
}

// isolatedCPUs are those that the kernel does not balance (isolcpus=): two threads that may run
// on a set of them stay on one, and share it, while the others idle.
const isolatedCPUs = "/sys/devices/system/cpu/isolated"

// fifoPriority of a realtime guest's vCPUs: above all that is not realtime, and below the kernel's
// own threads.
const fifoPriority = 1

// pin a copy's vCPUs to the guests' CPUs: each to one where the guest has its own, or where they are
// isolated, and to all of them otherwise, for the kernel to balance.
func (r *Runner) pin(ctx context.Context, dir string, s vm.Spec) error {
	if len(s.CPUs) == 0 {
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
	own := s.Processors == vm.Dedicated || s.Processors == vm.Realtime
	r.pinning.Lock() // until the threads show what they have
	defer r.pinning.Unlock()
	used, err := r.pinned()
	if err != nil {
		return err
	}
	if !own && slices.ContainsFunc(s.CPUs, func(c int) bool { return !isolated[c] }) {
		free := slices.DeleteFunc(slices.Clone(s.CPUs), func(c int) bool { return used[c] > 0 })
		if len(free) == 0 {
			free = s.CPUs
		}
		for _, thread := range threads {
			if err := pinThread(thread, free); err != nil {
				return err
			}
		}
		return nil
	}
	for _, thread := range threads {
		cpu := leastUsed(s.CPUs, used)
		if own && used[cpu] > 0 {
			return fmt.Errorf("it wants %d CPUs of its own (cpus: %s), and other guests have them: %d of guest_cpus are taken", len(threads), s.Processors, len(used))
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
		if s.Processors != vm.Realtime {
			continue
		}
		if err := unix.SchedSetAttr(thread, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: fifoPriority}, 0); err != nil {
			return fmt.Errorf("make its vCPUs realtime threads: %w", err)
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
		return fmt.Errorf("pin it to CPUs %v (guest_cpus): %w", cpus, err)
	}
	return nil
}

// leastUsed of the CPUs, the first of several.
func leastUsed(cpus []int, used map[int]int) int {
	return slices.MinFunc(cpus, func(a, b int) int { return used[a] - used[b] })
}

// keepOthersOff a CPU that becomes a guest's own: copies that share several CPUs have the others.
func (r *Runner) keepOthersOff(cpu int) error {
	return r.eachCopysThread(func(thread int, set unix.CPUSet) error {
		if set.Count() < 2 || !set.IsSet(cpu) {
			return nil
		}
		set.Clear(cpu)
		return unix.SchedSetaffinity(thread, &set)
	})
}

// pinned counts, by CPU, the threads of this host's copies that may run on that one only.
func (r *Runner) pinned() (map[int]int, error) {
	used := map[int]int{}
	err := r.eachCopysThread(func(_ int, set unix.CPUSet) error {
		for cpu := range maxCPUs {
			if set.Count() == 1 && set.IsSet(cpu) {
				used[cpu]++
			}
		}
		return nil
	})
	return used, err
}

// eachCopysThread on this host, with the CPUs that it may run on.
func (r *Runner) eachCopysThread(do func(thread int, set unix.CPUSet) error) error {
	copies, err := r.Find()
	if err != nil {
		return err
	}
	for _, c := range copies {
		err := eachThread(fmt.Sprintf("/proc/%d/task", c.PID), func(thread int) error {
			var set unix.CPUSet
			if err := unix.SchedGetaffinity(thread, &set); err != nil {
				return err
			}
			return do(thread, set)
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // it ended
			return fmt.Errorf("see which CPUs guest %s has: %w", c.Guest, err)
		}
	}
	return nil
}

// maxCPUs of a unix.CPUSet.
const maxCPUs = 1024

// parseCPUs reads the kernel's form of a set, such as 2-5,8.
func parseCPUs(text string) map[int]bool {
	set := map[int]bool{}
	for _, part := range strings.Split(strings.TrimSpace(text), ",") {
		first, last, ranged := strings.Cut(part, "-")
		from, err := strconv.Atoi(first)
		if err != nil {
			continue // none, or words such as nohz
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
