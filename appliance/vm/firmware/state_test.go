package firmware

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestStatePacksSmallAndRoundTrips(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	variables := bytes.Repeat([]byte{0xff}, VariablesBytes) // like OVMF's variable store, which is mostly empty
	copy(variables[100:], "BootOrder")
	if err := os.WriteFile(filepath.Join(from, VariablesFile), variables, 0o600); err != nil {
		t.Fatal(err)
	}
	names := Files(UEFI, true)
	state, err := SyncState(from)
	if err != nil {
		t.Fatal(err)
	}
	packed, err := state.Pack()
	if err != nil || len(packed) > 4096 {
		t.Fatalf("Pack() = %d bytes, %v; want 4096 at most", len(packed), err)
	}
	if state, err = Unpack(packed, names); err != nil {
		t.Fatal(err)
	}
	if err := state.Write(to); err != nil {
		t.Fatal(err)
	}
	if back, err := os.ReadFile(filepath.Join(to, VariablesFile)); err != nil || !bytes.Equal(back, variables) {
		t.Errorf("Unpack(Pack()) = %d bytes, %v; want the same", len(back), err)
	}
	if _, err := Unpack(packed, []string{"other"}); err == nil {
		t.Error("Unpack() accepted a file that is not in the list of firmware files")
	}
	if _, err := Unpack([]byte("no archive"), names); err == nil {
		t.Error("Unpack() accepted an invalid archive")
	}
}

// FuzzUnpack checks that an archive from a client yields only the guest's own firmware files.
func FuzzUnpack(f *testing.F) {
	packed, err := State{TPMFile: []byte("keys")}.Pack()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(packed)
	f.Fuzz(func(t *testing.T, packed []byte) {
		state, _ := Unpack(packed, []string{TPMFile})
		for name, content := range state {
			if name != TPMFile || len(content) > MaxFileBytes {
				t.Errorf("Unpack() = file %q with %d bytes; want an error", name, len(content))
			}
		}
	})
}
