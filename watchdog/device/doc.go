// Package device drives the watchdog device: Linux's /dev/watchdog (Documentation/watchdog/watchdog-api.rst), or the
// simulated power strip of the test bed.
//
// # The holder process
//
// Linux also pets the watchdog implicitly. open(2) restarts the countdown, and close(2) without "magic close" pets
// once more. A driver with neither magic close nor nowayout even stops the countdown on close
// (drivers/watchdog/watchdog_dev.c, watchdog_open and watchdog_release). A daemon that opened the device itself and
// crashed repeatedly would thus keep a host alive that has lost the right to run guests. So the device is opened only
// once per boot, by a separate process, the holder, which keeps the open file description:
//
//	          first descriptor request             Pet
//	(no file) ---------------------------> armed -------> armed, petted
//	    ^            opening is the only     |  ^            |
//	    |            implicit pet            |  +------------+ a daemon dies: nothing happens,
//	    |                                    |                 the countdown goes on
//	    |                                    |
//	    |                                    +-- no pet for the timeout --> reset
//	    |                                    |
//	    +--- refused driver, no guest -------+
//	         here: stopped and closed
//
// The daemon requests a descriptor from the holder (SCM_RIGHTS over a unix socket) before its first pet, or when no
// guest runs on its host. A daemon that has guests but no right to run them never causes the device to be opened. The
// holder never pets on its own. It checks the deadline right before the two operations that pet implicitly: opening
// the device and changing the timeout.
//
// One gap remains. If the holder and the daemon are killed at the same moment, closing the device pets once without
// authorization. The host is reset one timeout after that and no later, because the next daemon does not open the
// device before it has a lease.
package device
