package main

import (
	"os"
	"path/filepath"
	"testing"

	"bumpless/image/build"
)

func TestTheCommandLinesOptionsAreFound(t *testing.T) {
	const line = "quiet bumpless.version=1.2 bumpless.root=ab:cd:1\n"
	for name, want := range map[string]string{"bumpless.version=": "1.2", "bumpless.root=": "ab:cd:1", "none=": ""} {
		if got := option(line, name); got != want {
			t.Errorf("option(%s) = %q; want %q", name, got, want)
		}
	}
}

func TestDriversAreListedWhereTheyArePacked(t *testing.T) {
	if modulesList != "/"+build.ModulesList {
		t.Errorf("the initramfs reads %s; image/build writes /%s", modulesList, build.ModulesList)
	}
}

func TestAResetByTheWatchdogIsSeen(t *testing.T) {
	for status, want := range map[string]bool{"0\n": false, "32\n": true, "33\n": true, "1\n": false, "x": false} {
		dir := t.TempDir()
		if err := os.MkdirAll(filepath.Join(dir, "watchdog0"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "watchdog0", "bootstatus"), []byte(status), 0o644); err != nil {
			t.Fatal(err)
		}
		if got := watchdogFired(dir); got != want {
			t.Errorf("watchdogFired() with the boot status %q = %v; want %v", status, got, want)
		}
	}
	if watchdogFired(t.TempDir()) {
		t.Error("a machine without a watchdog was reset by it")
	}
}
