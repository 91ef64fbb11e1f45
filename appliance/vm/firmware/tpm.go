package firmware

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
)

// tpmState is where swtpm keeps a guest's TPM, below the guest's folder on this host.
const tpmState = "tpm"

// StartTPM starts the emulator of a copy's TPM 2.0, a process that ends with its QEMU, at a unix socket.
// What the TPM keeps is below dir. An incoming copy's is empty: its content comes with the stream.
func StartTPM(dir, socket string, incoming bool) error {
	state := filepath.Join(dir, tpmState)
	if incoming {
		if err := os.RemoveAll(state); err != nil {
			return fmt.Errorf("empty the TPM of an earlier stay: %w", err)
		}
	}
	if err := os.MkdirAll(state, 0o700); err != nil {
		return fmt.Errorf("make the guest's TPM: %w", err)
	}
	out, err := exec.Command("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+state, "--ctrl", "type=unixio,path="+socket,
		"--daemon", "--terminate").CombinedOutput()
	if err != nil {
		return fmt.Errorf("start the guest's TPM (swtpm; is its package installed?): %w: %.200s", err, bytes.TrimSpace(out))
	}
	return nil
}

// EndTPM ends an emulator that no QEMU has used: it ends with its first client.
func EndTPM(socket string) {
	if c, err := net.Dial("unix", socket); err == nil {
		c.Close()
	}
}

// TPMArguments describe the TPM at that socket to QEMU.
func TPMArguments(socket string) []string {
	return []string{"-chardev", "socket,id=tpm,path=" + socket, "-tpmdev", "emulator,id=tpm0,chardev=tpm", "-device", "tpm-crb,tpmdev=tpm0"}
}

// Files that hold what a guest's firmware and TPM remember, below its folder on this host.
func Files(kind Kind, tpm bool) (names []string) {
	if kind.IsUEFI() {
		names = append(names, variablesFile)
	}
	if tpm {
		names = append(names, filepath.Join(tpmState, "tpm2-00.permall"))
	}
	return names
}
