package cgroup

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// MemoryGroup is a cgroup that contains this process and all processes that it starts later.
// It limits their memory without affecting the rest of the machine.
type MemoryGroup struct {
	dir, parent string
	limit       string // name of the file that sets the limit, in bytes
	unlimited   string // value of that file that means no limit
	usage       string // name of the file that reports the usage, in bytes
	before      int64  // major page faults at the time of Tighten
}

// memoryHierarchies describes the memory controller of cgroup version 1 (cgroup-v1/memory.rst) and
// version 2 (cgroup-v2.rst, "Memory").
var memoryHierarchies = []MemoryGroup{
	{parent: "/sys/fs/cgroup/memory", limit: "memory.limit_in_bytes", unlimited: "-1", usage: "memory.usage_in_bytes"},
	{parent: "/sys/fs/cgroup", limit: "memory.max", unlimited: "max", usage: "memory.current"},
}

// EnterMemoryGroup creates a cgroup and moves this process into it. Call Leave after all child processes have exited.
func EnterMemoryGroup() (*MemoryGroup, error) {
	var errs []error
	for _, g := range memoryHierarchies {
		removeOldGroups(g.parent)
		g.dir = filepath.Join(g.parent, fmt.Sprintf("%s%d", memoryGroupPrefix, time.Now().UnixNano()))
		if err := os.Mkdir(g.dir, 0o755); err != nil {
			errs = append(errs, err)
			continue
		}
		if _, err := os.Stat(filepath.Join(g.dir, g.limit)); err != nil {
			errs = append(errs, err, os.Remove(g.dir))
			continue
		}
		if err := enterGroup(g.dir); err != nil {
			return nil, errors.Join(err, os.Remove(g.dir))
		}
		return &g, nil
	}
	return nil, fmt.Errorf("cannot create a memory cgroup: run as root on a kernel with CONFIG_MEMCG: %w",
		errors.Join(errs...))
}

const memoryGroupPrefix = "bumpless-test-"

// removeOldGroups removes cgroups left by killed test runs. The kernel keeps a cgroup that still has processes.
func removeOldGroups(parent string) {
	old, _ := filepath.Glob(filepath.Join(parent, memoryGroupPrefix+"*")) // the pattern is valid
	for _, dir := range old {
		made, err := strconv.ParseInt(strings.TrimPrefix(filepath.Base(dir), memoryGroupPrefix), 10, 64)
		if err == nil && time.Since(time.Unix(0, made)) > time.Minute {
			_ = os.Remove(dir)
		}
	}
}

func enterGroup(dir string) error {
	return os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte("0"), 0o644)
}

// Tighten sets the cgroup's memory limit to the amount that cannot be reclaimed without swap, plus extraBytes. The
// kernel then evicts program code and cached files, and must read them from disk again on each use.
func (g *MemoryGroup) Tighten(extraBytes int64) error {
	now, err := g.stat()
	if err != nil {
		return err
	}
	g.before = now.faults()
	text, err := os.ReadFile(filepath.Join(g.dir, g.usage))
	if err != nil {
		return err
	}
	used, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return err
	}
	limit := strconv.FormatInt(used-now.files()+extraBytes, 10)
	// Retry, because the kernel reclaims only part of the memory on each attempt.
	for range 50 {
		if err = os.WriteFile(filepath.Join(g.dir, g.limit), []byte(limit), 0o644); err == nil {
			return nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	return err
}

// Faults returns the number of pages read from disk (major page faults) since Tighten.
func (g *MemoryGroup) Faults() (int64, error) {
	now, err := g.stat()
	return now.faults() - g.before, err
}

// Loosen removes the memory limit.
func (g *MemoryGroup) Loosen() error {
	return os.WriteFile(filepath.Join(g.dir, g.limit), []byte(g.unlimited), 0o644)
}

// Leave moves this process out of the group and removes the group.
func (g *MemoryGroup) Leave() error {
	if err := enterGroup(g.parent); err != nil {
		return err
	}
	var err error
	for range 50 { // processes that just exited may still count as members
		if err = os.Remove(g.dir); err == nil {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return err
}

// memoryFigures holds the counters of a cgroup's memory.stat file.
type memoryFigures map[string]int64

func (f memoryFigures) faults() int64 { return max(f["total_pgmajfault"], f["pgmajfault"]) }

// files returns the size of the group's file cache in bytes.
func (f memoryFigures) files() int64 {
	return max(f["total_active_file"], f["active_file"]) + max(f["total_inactive_file"], f["inactive_file"])
}

func (g *MemoryGroup) stat() (memoryFigures, error) {
	f, err := os.Open(filepath.Join(g.dir, "memory.stat"))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	figures := memoryFigures{}
	for lines := bufio.NewScanner(f); lines.Scan(); {
		name, figure, _ := strings.Cut(lines.Text(), " ")
		figures[name], _ = strconv.ParseInt(figure, 10, 64)
	}
	return figures, nil
}
