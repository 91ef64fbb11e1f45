package terminal

import (
	"os"
	"testing"
)

func TestOnlyATerminalIsAsked(t *testing.T) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	if Asker(null, func(string) {}) != nil {
		t.Error("/dev/null can be asked; want terminals only")
	}
}
