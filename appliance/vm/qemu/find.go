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

// Find lists every live copy of this host, by looking at every process's
// command line.
func (r *Runner) Find() ([]vm.Instance, error) {
	entries, err := os.ReadDir(cmp.Or(r.proc, "/proc"))
	if err != nil {
		return nil, fmt.Errorf("look for guests: %w", err)
	}
	var copies []vm.Instance
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		c, ok, err := r.copyOf(pid)
		if err != nil {
			return nil, fmt.Errorf("look for guests: %w", err)
		}
		if ok {
			copies = append(copies, c)
		}
	}
	return copies, nil
}

// copyOf tells whether the process is a copy of ours. A process that ended
// (also one that was not waited for) has no command line. One that cannot be looked at,
// for want of descriptors say, may be a copy: who took it for none would let the guest be
// started a second time.
func (r *Runner) copyOf(pid int) (vm.Instance, bool, error) {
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
		if i := slices.IndexFunc(words, func(w []byte) bool { return string(w) == "-cpu" }); i >= 0 && i+1 < len(words) {
			c.CPU = cpuModel(string(words[i+1]))
		}
		return c, ok, nil
	}
	return vm.Instance{}, false, nil
}
