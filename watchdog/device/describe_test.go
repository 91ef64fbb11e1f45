package device

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestDescribeDoesNotOpen(t *testing.T) {
	sys := t.TempDir()
	real := filepath.Join(sys, "class/watchdog/watchdog1")
	link := filepath.Join(sys, "dev/char/1:3") // /dev/null's number
	for _, dir := range []string{real, filepath.Dir(link)} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(real, link); err != nil {
		t.Fatal(err)
	}
	if d, err := describe(sys, "/dev/null"); err != nil || d.Known {
		t.Errorf("describe() without attributes = %+v, %v; want it not known", d, err)
	}
	for name, text := range map[string]string{
		"identity":    "iTCO_wdt\n",
		"timeout":     "30\n",
		"min_timeout": "4\n",
		"max_timeout": "613\n",
		"options":     "0x8080\n",
		"nowayout":    "0\n",
	} {
		if err := os.WriteFile(filepath.Join(real, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	d, err := describe(sys, "/dev/null")
	if err != nil || d.Disarms == nil {
		t.Fatalf("describe() = %+v, %v; want Disarms to be set", d, err)
	}
	d.Disarms = nil
	if want := (Description{"/dev/null", "/dev/watchdog1", true, "iTCO_wdt", 30 * time.Second, 4 * time.Second,
		613 * time.Second, nil}); d != want {
		t.Errorf("describe() = %+v; want %+v", d, want)
	}
	if _, err := describe(sys, filepath.Join(sys, "none")); err == nil {
		t.Error("describe() of a device that does not exist = nil; want an error")
	}
}
