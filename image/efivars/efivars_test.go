package efivars

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"bumpless/image/slot"
)

// loader returns the entry name in a boot loader variable, or "" if the variable does not exist.
func loader(t *testing.T, dir, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, name))
	if os.IsNotExist(err) {
		return ""
	}
	if err != nil {
		t.Fatal(err)
	}
	var s []byte
	for i := 4; i+1 < len(b)-2; i += 2 {
		s = append(s, b[i])
	}
	return string(s)
}

func TestSaveSetsBootEntries(t *testing.T) {
	dir := t.TempDir()
	trial, err := slot.State{Good: "1.0"}.Install("1.1", false)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		state         slot.State
		standard, one string
	}{
		{slot.State{Good: "1.0"}, "bumpless-1.0.efi", ""},
		{trial, "bumpless-1.0.efi", "bumpless-1.1.efi"},
		{trial.Healthy("1.1"), "bumpless-1.1.efi", ""},
	} {
		if err := Save(dir, c.state); err != nil {
			t.Fatal(err)
		}
		if got, err := Load(dir); err != nil || !reflect.DeepEqual(got, c.state) {
			t.Errorf("Load() = %+v, %v; want %+v", got, err, c.state)
		}
		if a, b := loader(t, dir, defaultVariable), loader(t, dir, onceVariable); a != c.standard || b != c.one {
			t.Errorf("%+v starts %q, once %q; want %q, %q", c.state, a, b, c.standard, c.one)
		}
	}
}

func TestLoadWithoutVariable(t *testing.T) {
	if s, err := Load(t.TempDir()); err != nil || !reflect.DeepEqual(s, slot.State{}) {
		t.Errorf("Load() = %+v, %v; want none", s, err)
	}
}

func TestADamagedStateIsReported(t *testing.T) {
	dir := t.TempDir()
	for _, text := range []string{"x", "\x07\x00\x00\x00{", "\x07\x00\x00\x00" + string(make([]byte, maxState))} {
		if err := os.WriteFile(filepath.Join(dir, stateVariable), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if s, err := Load(dir); err == nil || !reflect.DeepEqual(s, slot.State{}) {
			t.Errorf("Load(%.10q) = %+v, %v; want an error", text, s, err)
		}
	}
}

func TestKeysAreEnrolledInSetupModeOnly(t *testing.T) {
	dir, from := t.TempDir(), t.TempDir()
	for _, name := range []string{"db", "KEK", "PK"} {
		if err := os.WriteFile(filepath.Join(from, name), []byte(name), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := Enroll(dir, from); err == nil {
		t.Error("Enroll() writes to a firmware that has keys")
	}
	if err := os.WriteFile(filepath.Join(dir, "SetupMode-"+globalVariables), []byte{6, 0, 0, 0, 1}, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := Enroll(dir, from); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(filepath.Join(dir, "db-d719b2cb-3d3a-4596-a3bc-dad00e67656f")); err != nil ||
		string(b) != "\x27\x00\x00\x00db" {
		t.Errorf("db = %q, %v; want its attributes and the key", b, err)
	}
}
