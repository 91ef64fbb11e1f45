package testbed

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// InNetwork calls f in the host's network namespace, so that a test can act as a host without running its daemon.
// Sockets and processes that f creates use the host's network; all other namespaces stay unchanged.
// Only the calling goroutine enters the namespace, so f must create them itself.
func (h *Host) InNetwork(f func() error) error {
	theirs, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", h.PID()))
	if err != nil {
		return fmt.Errorf("enter the network of %s (is it on?): %w", h.Name, err)
	}
	defer theirs.Close()
	runtime.LockOSThread()
	ours, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("enter the network of %s: %w", h.Name, err)
	}
	defer ours.Close()
	if err := unix.Setns(int(theirs.Fd()), unix.CLONE_NEWNET); err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("enter the network of %s: %w", h.Name, err)
	}
	ended := f()
	if err := unix.Setns(int(ours.Fd()), unix.CLONE_NEWNET); err != nil {
		// Lock the goroutine to its thread while the thread is in the host's network namespace, so that no other
		// goroutine runs there. The thread must survive afterwards: if it exited, Pdeathsig would kill any simulated
		// host that it had started.
		return errors.Join(ended, fmt.Errorf("leave the network of %s: %w", h.Name, err))
	}
	runtime.UnlockOSThread()
	return ended
}
