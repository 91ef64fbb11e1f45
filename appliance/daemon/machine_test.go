package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestBootIDSurvivesDaemonRestart(t *testing.T) {
	dir := t.TempDir()
	first, err := thisMachine(dir)
	if err != nil || len(first.boot) != 2*bootBytes {
		t.Fatalf("thisMachine() = %+v, %v; want an id of %d digits", first, err, 2*bootBytes)
	}
	if again, err := thisMachine(dir); err != nil || again.boot != first.boot {
		t.Errorf("a restarted daemon has the boot %q, %v; want %q", again.boot, err, first.boot)
	}
	if err := os.WriteFile(filepath.Join(dir, "boot-id"), nil, 0o600); err != nil { // simulate a torn write
		t.Fatal(err)
	}
	if fresh, err := thisMachine(dir); err != nil || fresh.boot == first.boot || len(fresh.boot) != 2*bootBytes {
		t.Errorf("after a torn write the boot is %q, %v; want a new id", fresh.boot, err)
	}
}

func TestBondedPortReportsPermanentAddress(t *testing.T) {
	const own, bonds = "52:54:00:00:00:0a", "52:54:00:00:00:0b"
	for _, test := range []struct {
		name  string
		files map[string]string
		want  string
	}{
		{"factory address", map[string]string{"addr_assign_type": "0\n"}, bonds},
		{"overridden address", map[string]string{"addr_assign_type": "3\n"}, ""},
		{"in a bond", map[string]string{"addr_assign_type": "3\n", "bonding_slave/perm_hwaddr": own + "\n"}, own},
		{"unknown", nil, ""},
	} {
		dir := t.TempDir()
		for name, text := range test.files {
			path := filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700),
				os.WriteFile(path, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if got := permanentAddress(dir, bonds); got != test.want {
			t.Errorf("%s: permanentAddress() = %q, want %q", test.name, got, test.want)
		}
	}
}
