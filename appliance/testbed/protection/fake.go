package protection

import "syscall"

// The signals that make the guest of a fake QEMU fail.
const (
	FakeHang     = syscall.SIGUSR1 // stop publishing and stop the heartbeat; QEMU still reports a running guest
	FakePanic    = syscall.SIGUSR2 // hang, and report a panic
	FakeWatchdog = syscall.SIGALRM // let the guest's watchdog expire, and boot again
)
