package instances

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestWhatFirmwareRemembersFitsIntoTheLog(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	variables := bytes.Repeat([]byte{0xff}, 528<<10) // of OVMF, which are mostly empty
	copy(variables[100:], "BootOrder")
	if err := os.WriteFile(filepath.Join(from, "vars"), variables, 0o600); err != nil {
		t.Fatal(err)
	}
	names := []string{"vars", "tpm/none"}
	packed, err := pack(from, names)
	if err != nil || len(packed) > 4096 {
		t.Fatalf("pack() = %d bytes, %v; want 4096 at most", len(packed), err)
	}
	if err := unpack(packed, to, names); err != nil {
		t.Fatal(err)
	}
	if back, err := os.ReadFile(filepath.Join(to, "vars")); err != nil || !bytes.Equal(back, variables) {
		t.Errorf("unpack(pack()) = %d bytes, %v; want the same", len(back), err)
	}
	if err := unpack(packed, to, []string{"other"}); err == nil {
		t.Error("unpack() writes a file that is none of the firmware's")
	}
	if err := unpack([]byte("no archive"), to, names); err == nil {
		t.Error("unpack() takes anything")
	}
}
