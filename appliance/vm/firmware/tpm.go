package firmware

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// tpmState is the subdirectory of a guest's state directory in which swtpm stores the TPM's state.
const tpmState = "tpm"

// tpmLock is the file in tpmState that swtpm locks while it runs.
const tpmLock = ".lock"

// StartTPM starts swtpm, the TPM 2.0 emulator, for an instance. The emulator listens on socket, stores its state
// below dir, and exits with the instance's QEMU. For an incoming instance the stored state is deleted first, because
// the migration stream carries the current state.
func StartTPM(dir, socket string, incoming bool) error {
	state := filepath.Join(dir, tpmState)
	if incoming {
		if err := os.RemoveAll(state); err != nil {
			return fmt.Errorf("delete the stale TPM state: %w", err)
		}
	}
	if err := os.MkdirAll(state, 0o700); err != nil {
		return fmt.Errorf("create the guest's TPM directory: %w", err)
	}
	if err := os.WriteFile(filepath.Join(state, tpmLock), nil, 0o600); err != nil { // swtpm would use mode 0640
		return fmt.Errorf("create the guest's TPM directory: %w", err)
	}
	out, err := exec.Command("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+state+",mode=0600", "--ctrl",
		"type=unixio,mode=0600,path="+socket, "--daemon", "--terminate").CombinedOutput()
	if err != nil {
		return fmt.Errorf("start the guest's TPM (swtpm; is its package installed?): %w: %.200s", err,
			bytes.TrimSpace(out))
	}
	return nil
}

// EndTPM stops a TPM emulator that QEMU never connected to. The emulator exits when its first client disconnects.
func EndTPM(socket string) {
	if c, err := net.Dial("unix", socket); err == nil {
		c.Close()
	}
}

// TPMRuns reports whether a TPM emulator uses the state below dir. The emulator holds a lock on a file there.
func TPMRuns(dir string) bool {
	f, err := os.Open(filepath.Join(dir, tpmState, tpmLock))
	if err != nil {
		return false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}

// TPMArguments returns the QEMU arguments for the TPM emulator at socket.
func TPMArguments(socket string) []string {
	return []string{"-chardev", "socket,id=tpm,path=" + socket, "-tpmdev", "emulator,id=tpm0,chardev=tpm", "-device",
		"tpm-crb,tpmdev=tpm0"}
}

// Files returns the files that hold a guest's UEFI variables and TPM state, relative to its state directory.
func Files(kind Kind, tpm bool) (names []string) {
	if kind.IsUEFI() {
		names = append(names, VariablesFile)
	}
	if tpm {
		names = append(names, TPMFile)
	}
	return names
}
