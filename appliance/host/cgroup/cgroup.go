// Package cgroup gives guests priority over everything else on a host, using cgroup v2 (kernel,
// Documentation/admin-guide/cgroup-v2.rst).
//
//	bumpless.slice                 has priority for CPU and disk, and the memory reserved for guests
//	  bumpless.service
//	    manager                    the daemon and migrators
//	    GUEST.EPOCH                the QEMU process of one instance
//	system.slice, user.slice       everything else, kept off the guests' CPUs
//
// Only systemd may change the cgroups that it owns, so this package changes them through systemctl. The daemon owns
// the cgroups below its service. Guests still run on a host without any of this.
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

// Slice is the systemd slice that contains the daemon's service.
const Slice = "bumpless.slice"

// manager is the cgroup of the service's own processes (DelegateSubgroup= in its unit).
const manager = "/manager"

// Groups manages the cgroups of this host's instances. The zero value creates no cgroups.
type Groups struct{ dir string }

// Own returns the Groups below the service that this process belongs to.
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

var errNone = errors.New("guests have no control groups of their own: that needs cgroup v2, " +
	"systemd 254 and the unit bumpless.service from `make install`")

// find locates the service's cgroup directory from the content of /proc/PID/cgroup and /proc/PID/mountinfo (proc(5)).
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

// Open opens the cgroup of an instance, and creates it if needed. It returns nil if the host has no cgroups for guests.
//
// No controller is enabled for these cgroups. With one enabled, the service's own cgroup could not accept processes,
// so the daemon could not restart and the host would be lost.
func (g Groups) Open(instance string) (*os.File, error) {
	if g.dir == "" {
		return nil, nil
	}
	dir := filepath.Join(g.dir, instance)
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("create a control group: %w", err)
	}
	return os.Open(dir)
}

// Remove deletes the cgroup of an instance that has exited.
func (g Groups) Remove(instance string) {
	if g.dir != "" {
		_ = os.Remove(filepath.Join(g.dir, instance)) // fails while the cgroup still has processes
	}
}

// Prefer asks systemd to reserve memoryMiB of memory for guests, and to keep all other services and user sessions off
// guestCPUs.
func Prefer(ctx context.Context, memoryMiB int, guestCPUs []int) error {
	return setProperties(ctx, preferences(memoryMiB, guestCPUs, runtime.NumCPU()))
}

// ReleaseCPUs lets other services and user sessions use all CPUs again, after Prefer has restricted them.
func ReleaseCPUs(ctx context.Context) error {
	return setProperties(ctx, [][]string{{"system.slice", "AllowedCPUs="}, {"user.slice", "AllowedCPUs="}})
}

func setProperties(ctx context.Context, list [][]string) error {
	for _, words := range list {
		if out, err := exec.CommandContext(ctx, "systemctl",
			append([]string{"set-property", "--runtime"}, words...)...).CombinedOutput(); err != nil {
			return fmt.Errorf("systemctl set-property %s: %w: %.200s", strings.Join(words, " "), err, out)
		}
	}
	return nil
}

func preferences(memoryMiB int, guestCPUs []int, cpus int) [][]string {
	list := [][]string{{Slice, fmt.Sprintf("MemoryMin=%dM", memoryMiB)},
		{"bumpless.service", fmt.Sprintf("MemoryMin=%dM", memoryMiB)}}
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
