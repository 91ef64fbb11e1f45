package terminal

import (
	"os"
	"path/filepath"
	"testing"
)

func TestEditorIsAShellCommand(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "my files")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", dir)
	t.Setenv("VISUAL", " ")
	for _, editor := range []string{`sed -i 's/a: 1/a: 2/'`, `"sed" -i -e "s/: 1/: 2/"`, `LC_ALL=C sed -i s/1/2/`} {
		t.Setenv("EDITOR", editor)
		if got, _, err := Edit(t.Context(), "site", "a: 1\n"); got != "a: 2\n" || err != nil {
			t.Errorf("Edit() with %s = %q, %v; want the edited text", editor, got, err)
		}
	}
}
