package fencing

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// LockMemory keeps this process's code and data in memory, page by page as it uses them: a host that
// is short of memory would have to read them from the disk again before the watchdog is petted
// (mlockall(2)). Processes that it starts are not locked.
func LockMemory() error {
	if err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT); err != nil {
		return fmt.Errorf("lock the program in memory: %w: give it CAP_IPC_LOCK, or no limit for locked memory (LimitMEMLOCK=infinity)", err)
	}
	return nil
}
