package emulator

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
)

// A machine's TPM: what it remembers, and where its emulator listens.
const (
	tpmDir    = "tpm"
	tpmSocket = "tpm.socket"
)

// startTPM starts the emulator, which ends with the machine.
func (o Options) startTPM() error {
	if err := os.MkdirAll(o.Path(tpmDir), 0o755); err != nil {
		return err
	}
	_ = os.Remove(o.Path(tpmSocket)) // of the run before
	out, err := exec.Command("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+o.Path(tpmDir), "--ctrl", "type=unixio,path="+o.Path(tpmSocket),
		"--daemon", "--terminate").CombinedOutput()
	if err != nil {
		return fmt.Errorf("start its TPM (package swtpm): %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// ReplaceTPM as with the main board. The machine has to be off.
func (o Options) ReplaceTPM() error { return os.RemoveAll(o.Path(tpmDir)) }
