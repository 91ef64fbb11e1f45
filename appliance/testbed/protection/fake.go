package protection

import "syscall"

// The signals that make the guest of a fake QEMU fail.
const (
	FakeHang     = syscall.SIGUSR1   // stop publishing and stop the heartbeat; QEMU still reports a running guest
	FakePanic    = syscall.SIGUSR2   // hang, and report a panic
	FakeWatchdog = syscall.SIGALRM   // let the guest's watchdog expire, and boot again
	FakeHostile  = syscall.SIGVTALRM // keep publishing, but also forge frames and flood the host
)

// A hostile fake guest publishes the stream ForgedRef from the address ForgedSource.
const (
	ForgedRef    = "FORGEDLD0/LLN0$GO$gcbTrip"
	ForgedSource = "02:00:00:00:66:66"
)
