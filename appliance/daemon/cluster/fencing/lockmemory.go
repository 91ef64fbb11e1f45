package fencing

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// LockMemory locks this process's pages in memory as they are used (mlockall(2)). Otherwise, under memory pressure,
// petting the watchdog could have to wait for the disk. Child processes are not affected.
func LockMemory() error {
	if err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT); err != nil {
		return fmt.Errorf("lock the program in memory: %w: give it CAP_IPC_LOCK, "+
			"or no limit for locked memory (LimitMEMLOCK=infinity)", err)
	}
	return nil
}
