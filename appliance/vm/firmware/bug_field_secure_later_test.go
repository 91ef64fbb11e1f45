//go:build knownbugs

// Needs the package ovmf.

package firmware

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// `guest edit` can change a guest's firmware from uefi to uefi-secure. The guest's existing UEFI variables then lack a
// Secure Boot platform key, and without that key the firmware (OVMF) boots unsigned code.
func TestSecureBootThatIsSwitchedOnLaterHasKeys(t *testing.T) {
	dir := t.TempDir()
	if err := MakeVariables(UEFI, dir); err != nil {
		t.Fatal(err)
	}
	if err := MakeVariables(UEFISecure, dir); err != nil {
		return // rejecting the change is also acceptable
	}
	b, err := os.ReadFile(filepath.Join(dir, VariablesFile))
	if err != nil || !bytes.Contains(b, []byte("P\x00K\x00\x00\x00")) {
		t.Errorf("the variables have no platform key (%v)", err)
	}
}
