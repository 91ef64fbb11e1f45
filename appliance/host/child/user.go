package child

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
)

// Kind is a kind of unprivileged process. Each kind has its own range of user IDs.
type Kind int

// Kinds of unprivileged processes.
const (
	Hypervisor Kind = iota // a guest's QEMU
	TPM                    // a guest's TPM emulator
	Service                // a process that Start starts
	kinds
)

// The user IDs come from a range that systemd leaves unused (systemd, docs/UIDS-GIDS.md).
const (
	firstUID    = 1879048192
	uidsPerKind = 1 << 24
)

// User returns the user and group ID of the named process. It is the same on every host, and needs no account.
func User(kind Kind, name string) int {
	return firstUID + int(kind)*uidsPerKind + int(crc32.ChecksumIEEE([]byte(name))%uidsPerKind)
}

// CanChangeUser reports whether this process is root and the IDs that User returns are mapped. A user namespace may map
// only a single ID.
func CanChangeUser() bool {
	if os.Geteuid() != 0 {
		return false
	}
	b, err := os.ReadFile("/proc/self/uid_map")
	return err == nil && hasUsers(string(b))
}

// hasUsers reports whether the content of /proc/self/uid_map covers the IDs that User returns. Each line has the first
// inside ID, the first outside ID and a count (user_namespaces(7)).
func hasUsers(ids string) bool {
	for line := range strings.Lines(ids) {
		var inside, outside, count int
		if _, err := fmt.Sscan(line, &inside, &outside, &count); err == nil && inside <= firstUID &&
			inside+count >= firstUID+int(kinds)*uidsPerKind {
			return true
		}
	}
	return false
}

// ReservedForRoot reports whether the mode of the program, or of a folder above it, keeps other users from running it.
func ReservedForRoot(program string) bool {
	path, err := filepath.EvalSymlinks(program)
	if err != nil {
		return false
	}
	for _, path := range []string{path, program} {
		for ; path != filepath.Dir(path); path = filepath.Dir(path) {
			if info, err := os.Stat(path); err == nil && info.Mode()&0o001 == 0 {
				return true
			}
		}
	}
	return false
}
