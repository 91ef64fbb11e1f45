package qemu

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"bumpless/appliance/vm"
)

// Find returns the live instances on this host. It inspects every process.
func (r *Runner) Find() ([]vm.Instance, error) {
	entries, err := os.ReadDir(cmp.Or(r.proc, "/proc"))
	if err != nil {
		return nil, fmt.Errorf("look for guests: %w", err)
	}
	started, err := r.recordedProcesses()
	if err != nil {
		return nil, fmt.Errorf("look for guests: %w", err)
	}
	var instances []vm.Instance
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		c, ok, err := r.instanceOf(pid, started)
		if err != nil {
			return nil, fmt.Errorf("look for guests: %w", err)
		}
		if ok {
			instances = append(instances, c)
		}
	}
	return instances, nil
}

// instanceOf returns the instance that process pid runs, and whether it is one of this Runner's instances. started is
// the result of recordedProcesses. If the process cannot be inspected, for example for lack of file descriptors,
// instanceOf returns an error. Ignoring it could let a guest start twice.
//
// Every process chooses its own command line, so the command line neither makes nor unmakes an instance. The process
// that the instance's directory names is always an instance. Another process is an instance only if root has started it
// for that instance: the daemon may have died before it recorded it, or QEMU may be the child of a script.
func (r *Runner) instanceOf(pid int, started map[string]process) (c vm.Instance, ok bool, err error) {
	line, err := os.ReadFile(r.procFile(pid, "cmdline"))
	words := strings.Split(string(line), "\x00")
	var dir string
	if err == nil {
		dir, err = r.directoryOf(pid, words, started)
	}
	guest, epoch, ok := vm.ParseDir(dir)
	switch {
	case isGone(err):
		return vm.Instance{}, false, nil
	case err != nil || !ok:
		return vm.Instance{}, false, err
	}
	c = r.Instance(guest, epoch)
	c.PID, c.Arrived = pid, slices.Contains(words, "-incoming")
	c.Exiting = len(line) == 0 && r.exiting(c) // a process loses its command line when it begins to exit
	if i := slices.Index(words, "-cpu"); i >= 0 && i+1 < len(words) {
		c.CPU = cpuModel(words[i+1])
	}
	return c, true, nil
}

// directoryOf returns the name of the directory of the instance that the process runs, or "".
func (r *Runner) directoryOf(pid int, words []string, started map[string]process) (string, error) {
	for dir, p := range started {
		if p.pid != pid {
			continue
		}
		if s, err := r.stat(pid); err != nil || s.exited {
			return "", err
		} else if s.process == p {
			return dir, nil
		}
	}
	prefix := "socket,id=qmp,path=" + r.Root() + "/"
	i := slices.IndexFunc(words, func(word string) bool { return strings.HasPrefix(word, prefix) })
	if i < 0 {
		return "", nil
	}
	dir, _, _ := strings.Cut(words[i][len(prefix):], "/")
	if p, recorded := started[dir]; recorded {
		// The recorded process leads a session, and only its descendants can be in that session.
		if s, err := r.stat(pid); err != nil || s.session != p.pid {
			return "", err
		}
	}
	guest, _, _ := vm.ParseDir(dir)
	if trusted, err := r.startedByRoot(pid, guest); !trusted {
		return "", err
	}
	return dir, nil
}
