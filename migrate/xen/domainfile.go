package xen

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// DomainFile is the file in a move's run directory that holds the name of the domain being moved. The source's xl
// inherits a lock on it (flock(2)), which shows whether xl is still running.
const DomainFile = "domain"

// lockDomainFile writes the DomainFile, and returns it with a shared lock.
func lockDomainFile(moveDir, domain string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(moveDir, DomainFile), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	if err = unix.Flock(int(f.Fd()), unix.LOCK_SH); err == nil {
		_, err = f.WriteString(domain)
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("lock and write %s: %w", f.Name(), err)
	}
	return f, nil
}

// XLRunning reports whether the source's xl of a move is still running. It returns true if that cannot be determined.
func XLRunning(moveDir string) bool {
	f, err := os.Open(filepath.Join(moveDir, DomainFile))
	if err != nil {
		return true
	}
	defer f.Close()
	return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil
}
