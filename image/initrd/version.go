package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/image/disk"
	"bumpless/image/efivars"
)

// chooseVersion asks image/slot which version should run, and reboots if that is not the running version. If the EFI
// variables are unusable, the host boots anyway but cannot be updated. suspect is true if the previous boot of this
// version did not complete.
func chooseVersion(running string) (suspect bool) {
	if err := os.MkdirAll(efivars.Dir, 0o755); err != nil && !os.IsExist(err) {
		fmt.Println("bumpless: cannot create the mount point for the EFI variables:", err)
		return false
	}
	if err := unix.Mount("efivarfs", efivars.Dir, "efivarfs",
		unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		fmt.Println("bumpless: cannot mount the EFI variables, so this host cannot be updated:", err)
		return false
	}
	before, err := efivars.Load(efivars.Dir)
	if err != nil {
		fmt.Println("bumpless: resetting the unreadable version state:", err)
	}
	after, next := before.Start(running, watchdogFired("/sys/class/watchdog"))
	if err := efivars.Save(efivars.Dir, after); err != nil {
		fmt.Println("bumpless:", err)
		return false
	}
	fmt.Printf("bumpless: version %s starts; the last run ended by %s\n", running, after.Ended)
	if next != running {
		restartInto(next)
	}
	return before.Suspect(running)
}

func restartInto(version string) {
	fmt.Printf("bumpless: restart into version %s\n", version)
	time.Sleep(flushDelay)
	if err := unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART); err != nil {
		fmt.Println("bumpless: restart:", err)
	}
}

func verify(p disk.Partition, root disk.Root) error {
	f, err := os.Open(p.Device())
	if err != nil {
		return err
	}
	defer f.Close()
	intact, err := root.Verify(f)
	if err == nil && !intact {
		err = fmt.Errorf("%s is damaged", p.Device())
	}
	return err
}

// abandonVersion rejects the running version because its files are missing or damaged, and reboots into another
// version. It returns if there is no other version.
func abandonVersion(running string, reason error) {
	fmt.Println("bumpless: this version cannot run:", reason)
	state, err := efivars.Load(efivars.Dir)
	if err != nil {
		return
	}
	after, next := state.Damaged(running)
	if next == running || efivars.Save(efivars.Dir, after) != nil {
		return
	}
	restartInto(next)
}

// flushDelay gives the serial port time to send the last line before a reboot.
const flushDelay = 200 * time.Millisecond

// watchdogFired reports whether a watchdog caused the last reset, according to bit 5 of its boot status
// (WDIOF_CARDRESET).
func watchdogFired(sysfs string) bool {
	const cardReset = 0x20
	found, _ := filepath.Glob(filepath.Join(sysfs, "*", "bootstatus")) // Glob fails only on a bad pattern
	for _, file := range found {
		b, err := os.ReadFile(file)
		status := 0
		if err == nil {
			_, err = fmt.Sscan(strings.TrimSpace(string(b)), &status)
		}
		if err == nil && status&cardReset != 0 {
			return true
		}
	}
	return false
}
