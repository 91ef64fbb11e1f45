package main

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// warmBytes is how much free memory the benchmark touches before it measures. It is more than both migrators
// and the guest's workload allocate during a migration.
const warmBytes = 384 << 20

// warm touches and releases warmBytes of free memory, to make the measurements repeatable. On a virtual machine with
// free page reporting, the first access to a reclaimed page takes 10 µs instead of 1 µs. Without warming, a migration's
// duration would depend on how recently its memory was used.
func warm() error {
	b, err := unix.Mmap(-1, 0, warmBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return fmt.Errorf("warm the machine's memory: %w", err)
	}
	if err := unix.Madvise(b, unix.MADV_POPULATE_WRITE); err != nil {
		return fmt.Errorf("warm the machine's memory: %w", err)
	}
	if err := unix.Munmap(b); err != nil {
		return fmt.Errorf("warm the machine's memory: %w", err)
	}
	return nil
}
