package firmware

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUEFIVariablesOfAnotherSizeAreRefused(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, VariablesFile), make([]byte, 128<<10), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := MakeVariables(UEFI, dir); err == nil || !strings.Contains(err.Error(), "131072 bytes") {
		t.Errorf("MakeVariables() = %v; want the size named", err)
	}
}
