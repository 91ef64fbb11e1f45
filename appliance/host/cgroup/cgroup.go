// Package cgroup gives the guests of a host what they need before everything else that runs there,
// by control groups of version 2 (kernel, Documentation/admin-guide/cgroup-v2.rst).
//
//	bumpless.slice                 before all others: CPU, disk, and the memory for guests
//	  bumpless.service
//	    manager                    the daemon, gateways
//	    GUEST.EPOCH                QEMU of one copy
//	system.slice, user.slice       everything else, off the guests' CPUs
//
// systemd alone may change groups that are its own: it is asked to. The groups below the service
// are the daemon's. Where a host has none of this, guests run all the same.
package cgroup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// Slice is the unit that the daemon's service is in.
const Slice = "bumpless.slice"

// manager is the group of the service's own processes (DelegateSubgroup= of its unit).
const manager = "/manager"

// Groups of this host's guests, in a folder of the kernel's.
type Groups struct{ dir string }

// Own finds the groups of the service that this process belongs to.
func Own() (Groups, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return Groups{}, err
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return Groups{}, err
	}
	return find(string(own), string(mounts))
}

var errNone = errors.New("guests have no control groups of their own: that needs version 2 of control groups, systemd 254 and the unit bumpless.service as `make install` installs it")

// find the folder by /proc/PID/cgroup and /proc/PID/mountinfo (proc(5)).
func find(own, mounts string) (Groups, error) {
	path := ""
	for line := range strings.Lines(own) {
		if rest, v2 := strings.CutPrefix(line, "0::"); v2 {
			path = strings.TrimSpace(rest)
		}
	}
	service, ours := strings.CutSuffix(path, manager)
	if !ours || filepath.Base(service) != "bumpless.service" {
		return Groups{}, errNone
	}
	for line := range strings.Lines(mounts) {
		before, after, _ := strings.Cut(line, " - ")
		fields := strings.Fields(before)
		if strings.HasPrefix(after, "cgroup2 ") && len(fields) > 4 && fields[3] == "/" {
			return Groups{filepath.Join(fields[4], service)}, nil
		}
	}
	return Groups{}, errNone
}

// Open the group of a copy; it is made if it is not there. nil where guests have none.
//
// No controller is switched on for these groups: the service's own one would take no process then,
// and a daemon that cannot be started again costs the host.
func (g Groups) Open(copy string) (*os.File, error) {
	if g.dir == "" {
		return nil, nil
	}
	dir := filepath.Join(g.dir, copy)
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("make a control group: %w", err)
	}
	return os.Open(dir)
}

// Remove the group of a copy that has ended.
func (g Groups) Remove(copy string) {
	if g.dir != "" {
		_ = os.Remove(filepath.Join(g.dir, copy)) // the kernel keeps it while something is in it
	}
}

// Prefer the guests to everything else: systemd keeps memoryMiB of the host's memory for them, and
// all other services and people off their CPUs.
func Prefer(ctx context.Context, memoryMiB int, guestCPUs []int) error {
	return setProperties(ctx, preferences(memoryMiB, guestCPUs, runtime.NumCPU()))
}

// ReleaseCPUs gives other services and users the CPUs back that Prefer has taken from them.
func ReleaseCPUs(ctx context.Context) error {
	return setProperties(ctx, [][]string{{"system.slice", "AllowedCPUs="}, {"user.slice", "AllowedCPUs="}})
}

func setProperties(ctx context.Context, list [][]string) error {
	for _, words := range list {
		if out, err := exec.CommandContext(ctx, "systemctl", append([]string{"set-property", "--runtime"}, words...)...).CombinedOutput(); err != nil {
			return fmt.Errorf("systemctl set-property %s: %w: %.200s", strings.Join(words, " "), err, out)
		}
	}
	return nil
}

func preferences(memoryMiB int, guestCPUs []int, cpus int) [][]string {
	list := [][]string{{Slice, fmt.Sprintf("MemoryMin=%dM", memoryMiB)}, {"bumpless.service", fmt.Sprintf("MemoryMin=%dM", memoryMiB)}}
	var others []string
	for c := range cpus {
		if !slices.Contains(guestCPUs, c) {
			others = append(others, fmt.Sprint(c))
		}
	}
	if len(guestCPUs) == 0 || len(others) == 0 {
		return list
	}
	for _, slice := range []string{"system.slice", "user.slice"} {
		list = append(list, []string{slice, "AllowedCPUs=" + strings.Join(others, " ")})
	}
	return list
}
