package daemon

import (
	"fmt"
	"os"
	"syscall"
)

// checkPrivate returns an error if another user can write to dir, the value of the named setting. That user could forge
// a lease or a claim, and so make a guest run twice. The mode is not repaired, because the directory may already hold
// forged files, or belong to other programs too.
func checkPrivate(setting, dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return nil // the daemon creates a missing directory, and works around a damaged disk
	}
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	if owner == os.Geteuid() && info.Mode()&0o022 == 0 {
		return nil
	}
	return fmt.Errorf("%s %s has the owner %d and the mode %04o, so another user can forge the daemon's files: "+
		"check its content, then give it the owner root and the mode 0700", setting, dir, owner, info.Mode().Perm())
}
