package qemu

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/appliance/vm"
)

// Find returns the live instances on this host. It scans the command line of every process.
func (r *Runner) Find() ([]vm.Instance, error) {
	entries, err := os.ReadDir(cmp.Or(r.proc, "/proc"))
	if err != nil {
		return nil, fmt.Errorf("look for guests: %w", err)
	}
	var instances []vm.Instance
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		c, ok, err := r.instanceOf(pid)
		if err != nil {
			return nil, fmt.Errorf("look for guests: %w", err)
		}
		if ok {
			instances = append(instances, c)
		}
	}
	return instances, nil
}

// instanceOf returns the instance that process pid runs, and whether it is one of this Runner's instances. An exited
// process, including a zombie, has no command line and is not an instance. If the process cannot be inspected, for
// example for lack of file descriptors, instanceOf returns an error. Ignoring it could let a guest start twice.
func (r *Runner) instanceOf(pid int) (vm.Instance, bool, error) {
	line, err := os.ReadFile(filepath.Join(cmp.Or(r.proc, "/proc"), strconv.Itoa(pid), "cmdline"))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) {
		return vm.Instance{}, false, nil
	}
	if err != nil {
		return vm.Instance{}, false, err
	}
	prefix := "socket,id=qmp,path=" + r.Root() + "/"
	words := bytes.Split(line, []byte{0})
	for _, word := range words {
		rest, ours := strings.CutPrefix(string(word), prefix)
		if !ours {
			continue
		}
		base, _, _ := strings.Cut(rest, "/")
		guest, epoch, ok := vm.ParseDir(base)
		c := r.Instance(guest, epoch)
		c.PID = pid
		c.Arrived = slices.ContainsFunc(words, func(w []byte) bool { return string(w) == "-incoming" })
		if i := slices.IndexFunc(words, func(w []byte) bool { return string(w) == "-cpu" }); i >= 0 &&
			i+1 < len(words) {
			c.CPU = cpuModel(string(words[i+1]))
		}
		return c, ok, nil
	}
	return vm.Instance{}, false, nil
}
