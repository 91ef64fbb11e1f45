package build

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/image/bundle"
)

func TestKeyRotation(t *testing.T) {
	before, after := newKeys(t), newKeys(t)
	signed := func(dir string) []byte {
		t.Helper()
		key, err := UpdateKey(dir)
		if err != nil {
			t.Fatal(err)
		}
		var b bytes.Buffer
		if err := bundle.Write(&b, bundle.Manifest{Version: "2", Hardware: bundle.Hardware}, []byte("kernel"),
			[]byte("root"), key); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	}
	takes := func(dir string, file []byte) bool {
		t.Helper()
		key, err := UpdateKey(dir)
		if err != nil {
			t.Fatal(err)
		}
		keys, err := TrustedKeys(dir, key)
		if err != nil {
			t.Fatal(err)
		}
		_, err = bundle.Open(bytes.NewReader(file), keys)
		return err == nil
	}
	byOld, byNew := signed(before), signed(after)
	if !takes(before, byOld) || takes(before, byNew) {
		t.Error("a release must accept only the bundles signed with its own key")
	}
	if !takes(after, byNew) { // writes update.pub
		t.Error("the new release refuses its own key")
	}
	public, err := os.ReadFile(filepath.Join(after, publicFile))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(before, trustedFile), public, 0o644); err != nil {
		t.Fatal(err)
	}
	if !takes(before, byOld) || !takes(before, byNew) {
		t.Error("the transitional release does not accept the bundles of both keys")
	}
	if takes(after, byOld) {
		t.Error("the old key is still trusted once the new one signs")
	}
}

func TestAWrongTrustedKeyIsNamed(t *testing.T) {
	dir := newKeys(t)
	key, err := UpdateKey(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, trustedFile), []byte("aGFsZg==\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := TrustedKeys(dir, key); err == nil || !strings.Contains(err.Error(), `key 1, "aGFsZg=="`) {
		t.Errorf("TrustedKeys() = %v; want the key named", err)
	}
}

// newKeys returns a new folder with signing keys.
func newKeys(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := GenerateKeys(dir, DevelopmentOwner); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestMissingKeysAreNotGenerated(t *testing.T) {
	dir := t.TempDir()
	if _, err := OpenSigner(dir); err == nil {
		t.Error("OpenSigner() of an empty folder succeeds")
	}
	if _, err := UpdateKey(dir); err == nil {
		t.Error("UpdateKey() of an empty folder succeeds")
	}
}
