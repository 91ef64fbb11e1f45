package qemu

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"

	"bumpless/appliance/host/hostmem"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/compat"
)

var versionLine = regexp.MustCompile(`QEMU emulator version (\d+\.\d+\.\d+)`)

// oldest major version that does not corrupt busy guests under TCG.
const oldestMajor = 10

// Program asks the QEMU binary for its version and its machine types.
func (r *Runner) Program(ctx context.Context) (vm.Capabilities, error) {
	out, err := exec.CommandContext(ctx, r.binary(), "--version").Output()
	if err != nil {
		return vm.Capabilities{}, fmt.Errorf("ask QEMU (%s) for its version: %w", r.binary(), err)
	}
	m := versionLine.FindSubmatch(out)
	if m == nil {
		return vm.Capabilities{}, fmt.Errorf("ask QEMU (%s) for its version: no version in %.80q", r.binary(), out)
	}
	a := vm.Capabilities{QEMUVersion: string(m[1])}
	if major, _ := strconv.Atoi(strings.SplitN(a.QEMUVersion, ".", 2)[0]); major < oldestMajor {
		return a, fmt.Errorf("QEMU %s is too old: it corrupts busy guests when they move; install QEMU %d", a.QEMUVersion, oldestMajor)
	}
	if out, err = exec.CommandContext(ctx, r.binary(), "-M", "help").Output(); err != nil {
		return a, fmt.Errorf("ask QEMU (%s) for its machine types: %w", r.binary(), err)
	}
	for _, line := range strings.Split(string(out), "\n") {
		if f := strings.Fields(line); len(f) > 1 && !strings.HasSuffix(line, ":") {
			a.Machines = append(a.Machines, f[0])
		}
	}
	return a, nil
}

// Probe asks the QEMU binary, the kernel and the guests that are here.
func (r *Runner) Probe(ctx context.Context) (vm.Capabilities, error) {
	a, err := r.Program(ctx)
	if err != nil {
		return a, err
	}
	if a.FreeMiB, err = hostmem.FreeMiB(); err != nil {
		return a, err
	}
	if a.PromisedMiB, err = r.promisedMiB(); err != nil {
		return a, err
	}
	a.FreeHugeMiB = hostmem.FreeHugeMiB()
	a.Tested, _ = compat.Known(r.Tested) // `bumpless doctor` names a file that cannot be read
	copies, err := r.newest()
	if err != nil {
		return a, err
	}
	a.GuestVersions, a.CPUs = r.runningVersions(ctx, copies), r.learnCPUs(ctx, a.QEMUVersion, copies)
	return a, nil
}

// A guest's memory is the host's only once it has been taken (start.go, memory): what
// is free now may have been promised, to one that is just starting or arriving, or to
// one of a machine whose memory is taken as it is touched. It is counted at admission.

// promisedMiB to the copies on this host, and not taken by them yet.
func (r *Runner) promisedMiB() (int, error) {
	copies, err := r.Find()
	if err != nil {
		return 0, err
	}
	promised := 0
	for _, c := range copies {
		spec, known := r.Spec(c.Guest)
		taken, err := hostmem.TakenMiB(c.PID)
		if err != nil {
			continue // it has ended
		}
		if known {
			promised += max(0, spec.NeedMiB()-taken)
		}
	}
	return promised, nil
}
