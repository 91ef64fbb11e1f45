package xen

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// DomainFile in a move's run directory names the domain whose xl can be told there. That xl inherits a
// lock on the file (flock(2)), which tells whether it lives.
const DomainFile = "domain"

// lockDomainFile writes it, and returns it locked.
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

// XLLives tells whether the source's xl of a move lives, or may do so.
func XLLives(moveDir string) bool {
	f, err := os.Open(filepath.Join(moveDir, DomainFile))
	if err != nil {
		return true
	}
	defer f.Close()
	return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil
}
