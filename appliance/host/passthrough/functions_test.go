package passthrough

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// card creates the sysfs files of a fake SR-IOV network card.
func card(t *testing.T, devices, address, offset, stride, total, has string) {
	t.Helper()
	dir := filepath.Join(devices, address)
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for file, text := range map[string]string{
		"sriov_offset":   offset,
		"sriov_stride":   stride,
		"sriov_totalvfs": total,
		"sriov_numvfs":   has,
	} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCardIsFoundByVFAddress(t *testing.T) {
	devices := t.TempDir()
	// an Intel 82576, whose two ports have interleaved function addresses
	card(t, devices, "0000:07:00.0", "128", "2", "7", "0")
	card(t, devices, "0000:07:00.1", "128", "2", "7", "0")
	card(t, devices, "0000:3b:00.0", "256", "1", "64", "0") // its functions are on the next bus
	for address, want := range map[string]struct {
		card  string
		index int
	}{
		"0000:07:10.0": {"0000:07:00.0", 0}, "0000:07:10.1": {"0000:07:00.1", 0}, "0000:07:11.4": {"0000:07:00.0", 6},
		"0000:3c:00.0": {"0000:3b:00.0", 0}, "0000:3c:07.7": {"0000:3b:00.0", 63},
		"0000:07:11.6": {}, "0000:3c:08.0": {}, "0001:07:10.0": {}, "nonsense": {},
	} {
		path, index := cardOf(devices, address)
		if got := strings.TrimPrefix(path, devices+"/"); got != want.card || index != want.index {
			t.Errorf("%s is function %d of %q; want %d of %q", address, index, got, want.index, want.card)
		}
	}
}

func TestEnoughVFsAreCreated(t *testing.T) {
	devices := t.TempDir()
	card(t, devices, "0000:07:00.0", "128", "2", "7", "0")
	if err := makeFunctions(devices, []string{"0000:07:10.4", "0000:07:10.0", "0000:07:00.0"}); err != nil {
		t.Fatal(err)
	}
	if got := number(filepath.Join(devices, "0000:07:00.0"), "sriov_numvfs"); got != 3 {
		t.Errorf("sriov_numvfs = %d; want 3, because 10.4 is the third function", got)
	}
	// Adding a function would require destroying the existing functions, which guests may be using.
	err := makeFunctions(devices, []string{"0000:07:10.6"})
	if err == nil || !strings.Contains(err.Error(), "restart the host") {
		t.Errorf("adding a fourth function = %v; want an error with the remedy", err)
	}
}

func FuzzParseAddress(f *testing.F) {
	f.Add("0000:07:10.4")
	f.Add("ffff:ff:1f.7")
	f.Fuzz(func(t *testing.T, address string) {
		if n, ok := parseAddress(address); ok && (n < 0 || n >= 1<<32) {
			t.Errorf("parseAddress(%q) = %#x; want 32 bits", address, n)
		}
	})
}
