package firmware

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// bootEntry returns the record of a variable as an installer would write it.
func bootEntry(state byte, value string) []byte {
	const name = "B\x00o\x00o\x00t\x000\x000\x000\x001\x00\x00\x00"
	r := make([]byte, recordHeader)
	binary.LittleEndian.PutUint16(r, recordStart)
	r[stateAt], r[attributesAt], r[nameSizeAt], r[valueSizeAt] = state, 7, byte(len(name)), byte(len(value))
	copy(r[vendorAt:], platformKey[:16])
	return append(r, name+value...)
}

// `guest edit` can change a guest's firmware from uefi to uefi-secure. Without a platform key, OVMF would still boot
// unsigned code. The test needs the package ovmf.
func TestSecureBootThatIsSwitchedOnLaterHasKeys(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, VariablesFile)
	start := func(kind Kind) []byte {
		t.Helper()
		if err := MakeVariables(kind, dir); err != nil {
			t.Fatal(err)
		}
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	plain := start(UEFI)
	if HasPlatformKey(plain) {
		t.Fatal("HasPlatformKey() = true for new variables without Secure Boot")
	}
	for _, r := range [][]byte{bootEntry(stateDeleted, "deleted"), bootEntry(stateAdded, "debian")} {
		_, free, _ := parseStore(plain)
		copy(plain[free:], r)
	}
	if err := os.WriteFile(path, plain, 0o600); err != nil {
		t.Fatal(err)
	}
	secure := start(UEFISecure)
	if !HasPlatformKey(secure) || !bytes.Contains(secure, []byte("P\x00K\x00\x00\x00")) {
		t.Error("the variables have no platform key")
	}
	valid, _, _ := parseStore(secure)
	if !slices.ContainsFunc(valid, func(r record) bool { return bytes.Equal(r, bootEntry(stateAdded, "debian")) }) {
		t.Error("the guest's boot entry is lost")
	}
	if kept, err := os.ReadFile(filepath.Join(dir, unenrolledFile)); !bytes.Equal(kept, plain) {
		t.Errorf("the previous variables were not kept (%v)", err)
	}
	if !bytes.Equal(start(UEFISecure), secure) {
		t.Error("the next start changed the variables again")
	}
}

// FuzzEnrol checks that no content of a guest's variables keeps Secure Boot from getting its key.
func FuzzEnrol(f *testing.F) {
	_, path, err := Find(UEFISecure)
	if err != nil {
		f.Fatal(err)
	}
	template, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(slices.Concat(template[:100], bootEntry(stateAdded, "debian")))
	f.Fuzz(func(t *testing.T, variables []byte) {
		if merged, err := enrol(template, variables); err == nil && !HasPlatformKey(merged) {
			t.Error("enrol() = variables without a platform key")
		}
	})
}
