package qemu

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/child"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
	"bumpless/migrate/qmp"
)

// Start creates an instance and returns when its monitor answers. If it returns an error, no process remains. An
// incoming instance stays paused and waits for a move.
func (r *Runner) Start(ctx context.Context, guest string, epoch uint64, incoming bool) error {
	return r.start(ctx, guest, epoch, incoming, false)
}

// StartStandby is like Start for an incoming instance that may wait for days. Its ports discard all frames until
// bridge.DropQueued is called. QEMU would otherwise read the first frame, keep it, and deliver it after the move.
func (r *Runner) StartStandby(ctx context.Context, guest string, epoch uint64) error {
	return r.start(ctx, guest, epoch, true, true)
}

func (r *Runner) start(ctx context.Context, guest string, epoch uint64, incoming, standby bool) error {
	spec, ok := r.Spec(guest)
	if !ok {
		return vm.ErrUnknownGuest
	}
	dir := r.Dir(guest, epoch)
	cmd, err := r.launch(r.withAvailableVhost(spec), dir, incoming, standby)
	if err != nil {
		firmware.EndTPM(filepath.Join(dir, tpmSocket))
		_ = os.RemoveAll(dir) // no QEMU process was started
		return err
	}
	gone := make(chan error, 1)
	go func() { gone <- cmd.Wait() }()
	if err = awaitMonitor(ctx, dir, gone); err == nil {
		err = r.pin(ctx, dir, spec)
	}
	if err == nil {
		err = setLinksDown(ctx, dir, spec)
	}
	if err != nil {
		_ = cmd.Process.Kill()
		if !errors.Is(err, errGone) {
			<-gone
		}
		// QEMU exits with status 1 if it cannot set up the machine.
		if errors.Is(err, errGone) && cmd.ProcessState.ExitCode() == 1 {
			return startError(err, r.logTail(dir))
		}
		return vm.MayHaveRun{Err: startError(err, r.logTail(dir))}
	}
	return nil
}

var errGone = errors.New("QEMU ended")

// awaitMonitor waits until the monitor of a newly started QEMU answers.
func awaitMonitor(ctx context.Context, dir string, gone <-chan error) error {
	q, err := dialStarted(ctx, dir, gone)
	if err != nil {
		return err
	}
	return q.Close()
}

// dialStarted connects to the monitor of a newly started QEMU. QEMU 10 occasionally never answers a client that
// connects during startup, so each attempt has a timeout. The timeout doubles when it expires, to allow for slow hosts.
func dialStarted(ctx context.Context, dir string, gone <-chan error) (*qmp.Client, error) {
	for limit := monitorTimeout; ; {
		attempt, cancel := context.WithTimeout(ctx, limit)
		q, err := qmp.Dial(attempt, filepath.Join(dir, vm.DaemonSocket))
		if attempt.Err() != nil {
			limit *= 2
		}
		cancel()
		if err == nil {
			return q, nil
		}
		select {
		case err := <-gone:
			return nil, fmt.Errorf("%w: %w", errGone, err)
		case <-ctx.Done():
			return nil, fmt.Errorf("QEMU's monitor does not answer: %w", err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// startError adds QEMU's output to err. It wraps vm.ErrDiskInUse if QEMU could not lock an image.
func startError(err error, output string) error {
	if strings.Contains(output, `Failed to get "write" lock`) ||
		strings.Contains(output, `Failed to get shared "write" lock`) {
		return fmt.Errorf("%w: %w%s", vm.ErrDiskInUse, err, output)
	}
	return fmt.Errorf("%w%s", err, output)
}

// launch prepares the instance's files and devices, and starts its QEMU process.
func (r *Runner) launch(s vm.Spec, dir string, incoming, standby bool) (*exec.Cmd, error) {
	if err := os.MkdirAll(r.Root(), 0o700); err != nil {
		return nil, err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, fmt.Errorf("an instance of the guest with this epoch number was started before: %w", err)
	}
	if err := vm.MarkAlone(s, dir); err != nil {
		return nil, err
	}
	if len(s.Devices) > 0 {
		if err := os.WriteFile(filepath.Join(dir, devicesFlag), nil, 0o600); err != nil {
			return nil, err
		}
	}
	log, err := r.openOutput(dir)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	if incoming {
		if err := os.WriteFile(filepath.Join(dir, vm.IncomingFlag), nil, 0o600); err != nil {
			return nil, err
		}
	}
	if err := firmware.MakeVariables(s.Firmware, s.StateDir); err != nil {
		return nil, err
	}
	if s.TPM {
		if err := firmware.StartTPM(s.Name, s.StateDir, filepath.Join(dir, tpmSocket), incoming); err != nil {
			return nil, err
		}
	}
	words, err := arguments(s, dir, incoming)
	if err != nil {
		return nil, err
	}
	zone, err := clockEnvironment(s, time.Now())
	if err != nil {
		return nil, err
	}
	taps, err := r.plugInAll(s, filepath.Base(dir))
	if err != nil {
		return nil, err
	}
	defer closeAll(taps)
	for i := 0; standby && i < len(taps); i++ {
		if err := bridge.CloseQueue(vm.PortTap(filepath.Base(dir), i)); err != nil {
			return nil, err
		}
	}
	folder, err := openFolder(s, dir)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	cmd, err := r.startConfined(s, filepath.Base(dir), func() *exec.Cmd {
		cmd := exec.Command(r.binary(), words...)
		cmd.Env = append(os.Environ(), zone)
		cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = log, log, append(taps[:len(taps):len(taps)], folder)
		return cmd
	})
	if err != nil {
		return nil, err
	}
	if err := r.recordProcess(dir, cmd.Process.Pid); err != nil {
		r.warn(s.Name, "the guest's process is not recorded, so only its command line and its user identify it", err)
	}
	return cmd, unlimitLocked(cmd.Process.Pid, s)
}

// unlimitLocked removes the locked-memory limit of a QEMU that locks all guest memory. QEMU locks more memory after
// it drops root. EPERM is ignored, because QEMU itself then reports what it could not lock.
func unlimitLocked(pid int, s vm.Spec) error {
	if s.CPUs != config.CPUsRealtime && len(s.Devices) == 0 {
		return nil
	}
	all := unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}
	if err := unix.Prlimit(pid, unix.RLIMIT_MEMLOCK, &all, nil); err != nil && !errors.Is(err, unix.EPERM) {
		return fmt.Errorf("raise QEMU's locked-memory limit: %w", err)
	}
	return nil
}

// memory returns the QEMU arguments for the guest's RAM. The RAM is a shared memfd, so that the migrator can write an
// incoming guest's pages directly (package migrator, "Guest RAM at the destination"). The backend has the machine's
// default RAM name, which also appears in the migration stream. A guest can therefore move to and from a QEMU whose
// memory is not shared. For machine types whose RAM name is unknown, the memory is not shared.
//
// All memory is allocated at startup, so that neither the guest nor a move waits for a page later. That takes 16 ms
// for 160 MiB and 90 ms for 1 GiB. For an incoming guest, the migrator first clears the memory and then triggers the
// allocation.
func memory(s vm.Spec, incoming bool) []string {
	a := []string{"-m", strconv.Itoa(s.MemoryMiB)}
	if !strings.HasPrefix(s.Machine, "pc") && !strings.HasPrefix(s.Machine, "q35") {
		return a
	}
	backend := fmt.Sprintf("memory-backend-memfd,id=pc.ram,size=%dM,share=on", s.MemoryMiB)
	if s.HugePages != "" {
		backend += ",hugetlb=on,hugetlbsize=" + string(s.HugePages)
	}
	if !incoming {
		backend += ",prealloc=on"
	}
	return append(a, "-object", backend, "-machine", "memory-backend=pc.ram")
}

func arguments(s vm.Spec, dir string, incoming bool) ([]string, error) {
	a := []string{
		// debug-threads names the threads, so that `top -H` shows which of them are vCPUs.
		"-name", "guest=" + s.Name +
			",debug-threads=on", "-nodefaults", "-no-user-config", "-display", "none", "-msg", "timestamp=on",
		"-M", s.Machine, "-accel", s.Accel, "-cpu", cpuArgument(s), "-smp", smpArgument(s),
		"-chardev", socket("qmp", dir, vm.DaemonSocket), "-mon", "chardev=qmp,mode=control",
		"-chardev", socket("move", dir, vm.MoveSocket), "-mon", "chardev=move,mode=control",
		"-chardev", socket("events", dir, vm.EventSocket), "-mon", "chardev=events,mode=control",
		"-device", "virtio-rng-pci",
	}
	a = slices.Concat(a, userArguments(s, child.CanChangeUser()), identityArguments(s), chipsetArguments(s))
	if s.CPUs == config.CPUsRealtime && incoming {
		// "on" would allocate all memory before the move can begin. The migrator has it allocated meanwhile.
		a = append(a, "-overcommit", "mem-lock=on-fault")
	} else if s.CPUs == config.CPUsRealtime {
		a = append(a, "-overcommit", "mem-lock=on")
	}
	if s.BareChipset() {
		a = append(a, "-machine", "sata=off,smbus=off")
	}
	a = append(append(a, consoleArguments(dir)...), memory(s, incoming)...)
	flash, err := firmware.Arguments(s.Firmware, s.StateDir)
	if err != nil {
		return nil, err
	}
	a = append(a, flash...)
	if s.Kernel != "" {
		a = append(a, "-kernel", s.Kernel, "-initrd", s.Initrd, "-append", s.Cmdline)
	}
	for i, p := range s.AllPorts() {
		a = append(a, portArguments(i, p)...)
	}
	disks, err := disksArguments(s) // disks come after the ports, so that they do not shift the ports' PCI slots
	if err != nil {
		return nil, err
	}
	a = append(append(a, disks...), deviceArguments(s, dir)...)
	a = append(a, heartbeatArguments(s, dir)...)
	// The guest reports kernel panics through the pvpanic device. Its ISA variant has no PCI function and no state, so
	// it adds nothing to the blackout of a move. A panicked guest stays halted, so that a daemon that was not running
	// at the time still notices the panic.
	a = append(a, "-device", "pvpanic", "-action", "panic=pause")
	if incoming {
		a = append(a, "-S", "-incoming", "defer")
	}
	return withFixedAddresses(s, a), nil
}
