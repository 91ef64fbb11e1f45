package qemu

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"bumpless/appliance/host/cgroup"
	"bumpless/appliance/vm"
)

// Files in an instance's directory that only QEMU uses. Package vm names the others.
const (
	lineSocket   = "line.sock"
	screenSocket = "vnc.sock"
	tpmSocket    = "tpm.sock"
	logFile      = "qemu.log"
	outputFIFO   = "output"
)

// Runner manages the QEMU instances of one host. It implements vm.Hypervisor.
type Runner struct {
	vm.Store
	Binary string // QEMU program, until SetProgram replaces it
	// Groups provides the cgroups of the instances, if this host has cgroups.
	Groups cgroup.Groups
	// Unplugged is called if a guest's tap cannot join its bridge. The guest then starts anyway, and the caller must
	// join the tap later. If Unplugged is nil, the start fails instead.
	Unplugged func(guest string, err error)
	// HostNamespaces keeps QEMU in the host's namespaces, so that it can migrate over its own TCP connections.
	HostNamespaces bool
	// Log receives a warning when a guest starts without an optional feature. It may be nil.
	Log *slog.Logger

	program atomic.Pointer[program] // nil before SetProgram
	probed  atomic.Pointer[probedProgram]

	proc string // procfs mount point; "" means /proc

	mu       sync.Mutex
	versions map[string]cachedVersion // by guest
	lines    map[string]*SerialLine

	outputs sync.Map // by instance directory: a channel that is closed when the copying of the output has ended

	pinning sync.Mutex // serializes the pinning of vCPUs

	cpusMu sync.Mutex // guards the fields below, and is held while QEMU is queried
	cpus   vm.CPUs    // cached CPU flags and models; Started is not set
	cpusOf cpuSource  // the QEMU that the cached values came from
}

func (r *Runner) warn(guest, text string, cause error) {
	if r.Log != nil {
		r.Log.Warn(text, "guest", guest, "error", cause)
	}
}

// Domain returns empty values, because only Xen instances have a domain.
func (r *Runner) Domain(string, uint64) (name string, interfaces []string) { return "", nil }

// Missing extends vm.Store.Missing by checking QEMU, and that the guest's Ceph images can be opened. It waits at most
// 4 s for Ceph.
func (r *Runner) Missing(s vm.Spec) (list []string, hasDisks bool) {
	list, hasDisks = r.Store.Missing(s)
	if err := r.lacksMachine(s.Machine); err != nil {
		list = append(list, err.Error())
	}
	lacks := make([]error, len(s.Disks))
	var looks sync.WaitGroup
	for i, d := range s.Disks {
		if d.Ceph != nil {
			looks.Go(func() { lacks[i] = d.Ceph.Check(context.Background(), vm.ImageTool(r.binary())) })
		}
	}
	looks.Wait()
	for i, err := range lacks {
		if err != nil {
			list = append(list, fmt.Sprintf("disk %s: %v", s.Disks[i].Path, err))
		}
	}
	return list, hasDisks
}

// program is the QEMU binary and the accelerator for new instances.
type program struct{ binary, accel string }

// SetProgram sets the QEMU binary and the accelerator that new instances get. Running instances are not affected.
func (r *Runner) SetProgram(binary, accel string) { r.program.Store(&program{binary, accel}) }

func (r *Runner) currentProgram() program {
	if p := r.program.Load(); p != nil {
		return *p
	}
	for _, s := range r.AllSpecs() {
		return program{r.Binary, s.Accel}
	}
	return program{binary: r.Binary}
}

func (r *Runner) binary() string { return r.currentProgram().binary }
