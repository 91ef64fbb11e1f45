package qemu

import (
	"log/slog"
	"sync"

	"bumpless/appliance/host/cgroup"
	"bumpless/appliance/vm"
)

// Runner keeps the copies of one host.
type Runner struct {
	vm.Store
	Binary string // QEMU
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

	proc string // "": /proc

	mu       sync.Mutex
	versions map[string]running // by guest
	lines    map[string]*SerialLine

	pinning sync.Mutex // of vCPUs to isolated CPUs

	askingCPUs  sync.Mutex // guards the rest, also while QEMU is asked
	cpus        vm.CPUs    // what is known of them, without Started
	cpusVersion string     // of the QEMU that said it
}

func (r *Runner) warn(guest, text string, cause error) {
	if r.Log != nil {
		r.Log.Warn(text, "guest", guest, "error", cause)
	}
}
