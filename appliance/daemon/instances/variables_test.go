package instances

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestFirmwareStatePacksSmallAndRoundTrips(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	variables := bytes.Repeat([]byte{0xff}, 528<<10) // like OVMF's variable store, which is mostly empty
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
		t.Error("unpack() accepted a file that is not in the list of firmware files")
	}
	if err := unpack([]byte("no archive"), to, names); err == nil {
		t.Error("unpack() accepted an invalid archive")
	}
}
