package qemu

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
	"bumpless/appliance/vm/qemu/nicfailover"
	"bumpless/migrate/qmp"
)

// Start creates a copy and returns when its monitor answers; an error means
// that no process is left. An incoming copy waits, stopped, for a move.
func (r *Runner) Start(ctx context.Context, guest string, epoch uint64, incoming bool) error {
	spec, ok := r.Spec(guest)
	if !ok {
		return errors.New("neither this host's site file nor the site's log has it")
	}
	dir := r.Dir(guest, epoch)
	cmd, err := r.launch(r.withVhostOfHost(spec), dir, incoming)
	if err != nil {
		firmware.EndTPM(filepath.Join(dir, tpmSocket))
		_ = os.RemoveAll(dir) // nothing else was started
		return err
	}
	gone := make(chan error, 1)
	go func() { gone <- cmd.Wait() }()
	if err = answers(ctx, dir, gone); err == nil {
		err = r.pin(ctx, dir, spec)
	}
	if err != nil {
		_ = cmd.Process.Kill()
		if !errors.Is(err, errGone) {
			<-gone
		}
		return startError(err, said(dir))
	}
	return nil
}

var errGone = errors.New("QEMU ended")

// answers waits until QEMU's monitor does.
func answers(ctx context.Context, dir string, gone <-chan error) error {
	q, err := dialStarted(ctx, dir, gone)
	if err != nil {
		return err
	}
	return q.Close()
}

// dialStarted connects to the monitor of a QEMU that was just started, as soon as it answers. QEMU 10
// now and then never answers a client that connects during its start, so each attempt has a limit. That
// doubles, for hosts that are only slow.
func dialStarted(ctx context.Context, dir string, gone <-chan error) (*qmp.Client, error) {
	for limit := monitorWait; ; {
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
			return nil, fmt.Errorf("its monitor does not answer: %w", err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// said is the end of QEMU's log, for an error.
func said(dir string) string {
	b, err := os.ReadFile(filepath.Join(dir, logFile))
	text := strings.TrimSpace(string(b))
	if err != nil || text == "" {
		return ""
	}
	return ": " + text[max(0, len(text)-500):]
}

// startError adds QEMU's output to err. It wraps vm.ErrDiskInUse if QEMU could not lock an image.
func startError(err error, output string) error {
	if strings.Contains(output, `Failed to get "write" lock`) || strings.Contains(output, `Failed to get shared "write" lock`) {
		return fmt.Errorf("%w: %w%s", vm.ErrDiskInUse, err, output)
	}
	return fmt.Errorf("%w%s", err, output)
}

// launch prepares what the copy needs, and starts its process.
func (r *Runner) launch(s vm.Spec, dir string, incoming bool) (*exec.Cmd, error) {
	if err := os.MkdirAll(r.Root(), 0o700); err != nil {
		return nil, err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, fmt.Errorf("this epoch was used already: %w", err)
	}
	log, err := os.OpenFile(filepath.Join(dir, logFile), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	if incoming {
		if err := os.WriteFile(filepath.Join(dir, vm.IncomingFlag), nil, 0o600); err != nil {
			return nil, err
		}
	}
	if incoming {
		if err := r.makeImages(s); err != nil {
			return nil, err
		}
	}
	if err := firmware.MakeVariables(s.Firmware, s.StateDir); err != nil {
		return nil, err
	}
	if s.TPM {
		if err := firmware.StartTPM(s.StateDir, filepath.Join(dir, tpmSocket), incoming); err != nil {
			return nil, err
		}
	}
	words, err := arguments(s, dir, incoming)
	if err != nil {
		return nil, err
	}
	for _, data := range r.DataDirs {
		words = append(words, "-L", data)
	}
	if incoming {
		err = nicfailover.Keep(dir, lateCards(s))
	} else {
		err = assignCards(s)
	}
	if err != nil {
		return nil, err
	}
	taps, err := r.plugInAll(s, filepath.Base(dir))
	if err != nil {
		return nil, err
	}
	defer closeAll(taps)
	folder, err := openFolder(s, dir)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	cmd, err := r.startConfined(s, filepath.Base(dir), func() *exec.Cmd {
		cmd := exec.Command(r.binary(), words...)
		cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = log, log, append(taps[:len(taps):len(taps)], folder)
		return cmd
	})
	if err != nil {
		return nil, err
	}
	return cmd, unlimitLocked(cmd.Process.Pid, s)
}

// unlimitLocked memory of a QEMU that locks all of it: it asks for more when it is not root any more.
// Where this process may not give it, QEMU says what it could not lock.
func unlimitLocked(pid int, s vm.Spec) error {
	if s.Processors != vm.Realtime && len(s.Devices) == 0 {
		return nil
	}
	all := unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}
	if err := unix.Prlimit(pid, unix.RLIMIT_MEMLOCK, &all, nil); err != nil && !errors.Is(err, unix.EPERM) {
		return fmt.Errorf("let it lock its memory: %w", err)
	}
	return nil
}

// memory of the guest: a file that QEMU shares, so that an incoming guest's pages
// can be written past QEMU (package gateway, "Guest RAM at the destination"). It
// bears the name that the machine gives its RAM by itself, and which the stream
// bears: so a guest moves from and to a QEMU whose memory is not shared. Of a
// machine whose name for it is not known, it is not.
//
// All of it is taken at the start, so that neither the guest nor a move waits for a
// page later: of 160 MiB in 16 ms, of 1 GiB in 90 ms. That of an incoming guest its
// gateway lets QEMU take, which empties it before.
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
		// Threads bear names, so that `top -H` tells a guest's vCPUs from the rest.
		"-name", "guest=" + s.Name + ",debug-threads=on", "-nodefaults", "-no-user-config", "-display", "none", "-msg", "timestamp=on",
		"-M", s.Machine, "-accel", s.Accel, "-cpu", cpuArgument(s), "-smp", strconv.Itoa(s.VCPUs),
		"-chardev", socket("qmp", dir, vm.DaemonSocket), "-mon", "chardev=qmp,mode=control",
		"-chardev", socket("move", dir, vm.MoveSocket), "-mon", "chardev=move,mode=control",
		"-device", "virtio-rng-pci",
	}
	a = append(a, userArguments(s, canChangeUser())...)
	if s.Processors == vm.Realtime {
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
	disks, err := disksArguments(s) // behind the ports: what a guest without disks has stays where it is on the bus
	if err != nil {
		return nil, err
	}
	a = append(append(a, disks...), deviceArguments(s, dir, incoming)...)
	a = append(a, heartbeatArguments(s, dir)...)
	if incoming {
		a = append(a, "-S", "-incoming", "defer")
	}
	return a, nil
}
