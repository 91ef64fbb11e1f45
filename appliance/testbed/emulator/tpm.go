package emulator

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
)

// Names of the TPM emulator's state directory and socket, inside a machine's folder.
const (
	tpmDir    = "tpm"
	tpmSocket = "tpm.socket"
)

// startTPM starts swtpm, which exits when the machine does.
func (o Options) startTPM() error {
	if err := os.MkdirAll(o.Path(tpmDir), 0o755); err != nil {
		return err
	}
	_ = os.Remove(o.Path(tpmSocket)) // left over from an earlier run
	out, err := exec.Command("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+o.Path(tpmDir),
		"--ctrl", "type=unixio,path="+o.Path(tpmSocket), "--daemon", "--terminate").CombinedOutput()
	if err != nil {
		return fmt.Errorf("start the TPM emulator (package swtpm): %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// ReplaceTPM erases the TPM's state, as if the main board were replaced. The machine must be off.
func (o Options) ReplaceTPM() error { return os.RemoveAll(o.Path(tpmDir)) }
