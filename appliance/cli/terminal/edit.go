package terminal

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// Edit opens the original text in the user's editor ($VISUAL, $EDITOR or vi) and returns the edited text. path is a
// temporary file whose name starts with name. It stays until the caller removes it, so that a rejected edit is not
// lost.
func Edit(ctx context.Context, name, original string) (edited, path string, err error) {
	f, err := os.CreateTemp("", name+"-*.yaml")
	if err != nil {
		return "", "", err
	}
	_, err = f.WriteString(original)
	if err = errors.Join(err, f.Close()); err != nil {
		return "", f.Name(), err
	}
	// By convention, both variables hold a shell command, which may have quotes and arguments.
	editor := cmp.Or(strings.TrimSpace(os.Getenv("VISUAL")), strings.TrimSpace(os.Getenv("EDITOR")), "vi")
	c := exec.CommandContext(ctx, "sh", "-c", editor+` "$1"`, "sh", f.Name())
	c.Stdin, c.Stdout, c.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := c.Run(); err != nil {
		return "", f.Name(), fmt.Errorf("edit %s with %s: %w", f.Name(), editor, err)
	}
	b, err := os.ReadFile(f.Name())
	return string(bytes.TrimPrefix(b, []byte("\xef\xbb\xbf"))), f.Name(), err
}
