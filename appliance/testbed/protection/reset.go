package protection

// ResetEtherType is the EtherType of the guest's control frames. The payload is a Reset or a Mode, terminated by a
// zero byte. The value is IEEE's local experimental EtherType 1 (IEEE 802, clause 9.2.3).
const ResetEtherType = 0x88b5

// Reset is a kind of reset that a test can request from the guest. Every kind resets the guest's network device.
type Reset string

// The resets that the guest supports.
const (
	Reboot       Reset = "reboot"        // as reboot(8) does
	Panic        Reset = "panic"         // crash the kernel, which reports that to a pvpanic device
	WatchdogEnds Reset = "watchdog-ends" // start the i6300esb watchdog and let it expire
	DriverReload Reset = "driver-reload" // unbind and rebind the network device's driver
)
