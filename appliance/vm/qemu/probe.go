package qemu

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/host/hostmem"
	"bumpless/appliance/vm"
)

var versionLine = regexp.MustCompile(`QEMU emulator version (\d+\.\d+\.\d+)`)

// oldestMajor is the oldest major QEMU version that does not corrupt busy guests when they move under TCG.
const oldestMajor = 10

// Program returns the version and the machine types of the QEMU binary. It fails if QEMU is too old.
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
		return a, fmt.Errorf("QEMU %s is too old: it corrupts busy guests when they move; install QEMU %d",
			a.QEMUVersion, oldestMajor)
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

// Probe returns this host's capabilities, collected from the QEMU binary, the kernel and the running instances.
func (r *Runner) Probe(ctx context.Context) (vm.Capabilities, error) {
	a, err := r.Program(ctx)
	if err != nil {
		return a, err
	}
	if err := r.ProbeMemory(&a); err != nil {
		return a, err
	}
	instances, err := r.newest()
	if err != nil {
		return a, err
	}
	a.GuestVersions, a.CPUs = r.runningVersions(ctx, instances), r.learnCPUs(ctx, a.QEMUVersion, instances)
	return a, nil
}

// ProbeMemory fills in the fields of a that describe this host's memory.
func (r *Runner) ProbeMemory(a *vm.Capabilities) (err error) {
	if a.FreeMiB, err = hostmem.FreeMiB(); err != nil {
		return err
	}
	a.FreeHugeMiB = hostmem.FreeHugeMiB()
	a.PromisedMiB, err = r.promisedMiB()
	return err
}

// promisedMiB returns the memory that this host's instances need but have not allocated yet. The kernel still counts
// that memory as free, so it must be subtracted before the host accepts another guest. This affects instances that are
// starting or arriving, and machine types whose memory is allocated on first use (see the function memory).
func (r *Runner) promisedMiB() (int, error) {
	instances, err := r.Find()
	if err != nil {
		return 0, err
	}
	promised := 0
	for _, c := range instances {
		spec, known := r.Spec(c.Guest)
		taken, err := hostmem.TakenMiB(c.PID)
		if err != nil {
			continue // the process has exited
		}
		if known {
			promised += max(0, spec.NeedMiB()-taken)
		}
	}
	return promised, nil
}

// probedProgram is a successful result of Program, and the file that it describes.
type probedProgram struct {
	vm.Capabilities
	file os.FileInfo
}

// lacksMachine returns an error unless this host has a usable QEMU with the machine type. It runs QEMU only if the
// program file has changed.
func (r *Runner) lacksMachine(machine string) error {
	path, err := exec.LookPath(r.binary())
	if err != nil {
		return fmt.Errorf("qemu.binary: %w", err)
	}
	file, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("qemu.binary: %w", err)
	}
	p := r.probed.Load()
	if p == nil || !os.SameFile(p.file, file) || !p.file.ModTime().Equal(file.ModTime()) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		p = &probedProgram{file: file}
		if p.Capabilities, err = r.Program(ctx); err != nil {
			return err
		}
		r.probed.Store(p)
	}
	return p.LacksMachine(machine)
}
