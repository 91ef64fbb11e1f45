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
)

// Runner keeps the copies of one host.
type Runner struct {
	vm.Store
	Binary string // QEMU, unless SetProgram has replaced it
	// DataDirs have the firmware of a Binary that does not lie where it was made for.
	DataDirs []string
	// Tested is the file of this host's own records of moves between QEMU's point releases; "" for none.
	Tested string
	// Groups are the control groups of the copies, if this host has any.
	Groups cgroup.Groups
	// Unplugged is told of a guest that is started although its interface cannot join
	// the bridge; whoever sets it joins the interface later. nil: it is not started.
	Unplugged func(guest string, err error)
	// HostNamespaces leaves QEMU in those of the host, for migrations by its own TCP connections.
	HostNamespaces bool
	// Log is told what a guest was started without; nil for none.
	Log *slog.Logger

	program atomic.Pointer[program] // nil before SetProgram

	proc string // "": /proc

	mu       sync.Mutex
	versions map[string]running // by guest
	lines    map[string]*SerialLine

	pinning sync.Mutex // of vCPUs to isolated CPUs

	askingCPUs sync.Mutex // guards the rest, also while QEMU is asked
	cpus       vm.CPUs    // what is known of them, without Started
	cpusOf     cpuSource  // the QEMU that reported them
}

func (r *Runner) warn(guest, text string, cause error) {
	if r.Log != nil {
		r.Log.Warn(text, "guest", guest, "error", cause)
	}
}

// Domain is for Xen: a copy under QEMU has none.
func (r *Runner) Domain(string, uint64) (name string, interfaces []string) { return "", nil }

// Missing lists what this host lacks to run the guest, as the Store does, and opens its images of
// Ceph: within 4 s, also where Ceph does not answer.
func (r *Runner) Missing(s vm.Spec) (list []string, hasDisks bool) {
	list, hasDisks = r.Store.Missing(s)
	lacks := make([]error, len(s.Disks))
	var looks sync.WaitGroup
	for i, d := range s.Disks {
		if d.Ceph != nil {
			looks.Go(func() { lacks[i] = d.Ceph.Look(context.Background(), vm.ImageTool(r.binary())) })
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
