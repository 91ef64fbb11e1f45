package main

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// startTimeoutS is the watchdog timeout in seconds until bumpless takes over the watchdog. A boot that hangs for longer
// resets the host.
const startTimeoutS = 120

// armWatchdog starts the watchdog, if the machine has one. It closes the device without the magic close character, so
// the watchdog stays armed.
func armWatchdog() {
	f, err := os.OpenFile("/dev/watchdog", os.O_WRONLY, 0)
	if err != nil {
		return // a witness may have none
	}
	defer f.Close()
	if err := unix.IoctlSetPointerInt(int(f.Fd()), unix.WDIOC_SETTIMEOUT, startTimeoutS); err != nil {
		fmt.Println("bumpless: cannot set the watchdog timeout:", err)
	}
}
