// Package systemd holds the daemon's systemd units and their tests. The tests check that guests outlive the daemon and
// that systemd restarts the daemon indefinitely.
package systemd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/testbed/repo"
)

// install runs `make install` into a new folder and returns it.
func install(t *testing.T, variables ...string) (folder string) {
	t.Helper()
	folder = t.TempDir()
	makeInstall(t, folder, variables...)
	return folder
}

func makeInstall(t *testing.T, folder string, variables ...string) {
	t.Helper()
	out, err := exec.Command("make", append([]string{"--no-print-directory", "-C", repo.Root(), "install",
		"DESTDIR=" + folder}, variables...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("make install: %v: %s", err, out)
	}
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestInstallPutsEachFileInItsPlaceAndKeepsTheHostFile(t *testing.T) {
	folder := install(t, "PREFIX=/opt/bumpless")
	for path, mode := range map[string]os.FileMode{
		"opt/bumpless/bin/bumpless":                                  0o755,
		"opt/bumpless/lib/systemd/system/bumpless.service":           0o644,
		"opt/bumpless/lib/systemd/system/bumpless.slice":             0o644,
		"opt/bumpless/lib/systemd/system/bumpless-relay.service":     0o644,
		"opt/bumpless/share/bash-completion/completions/bumpless":    0o644,
		"opt/bumpless/share/zsh/site-functions/_bumpless":            0o644,
		"opt/bumpless/share/fish/vendor_completions.d/bumpless.fish": 0o644,
		"opt/bumpless/share/man/man1/bumpless.1":                     0o644,
		"opt/bumpless/share/man/man1/bumpless-guest-add.1":           0o644,
		"opt/bumpless/share/doc/bumpless/site.example.yaml":          0o644,
	} {
		info, err := os.Stat(filepath.Join(folder, path))
		if err != nil {
			t.Error(err)
		} else if info.Mode() != mode || info.Size() == 0 {
			t.Errorf("%s has mode %v and %d bytes; want mode %v and some content", path, info.Mode(), info.Size(), mode)
		}
	}
	unit := read(t, folder, "opt/bumpless/lib/systemd/system/bumpless.service")
	if want := "ExecStart=/opt/bumpless/bin/bumpless run"; !strings.Contains(unit, want) {
		t.Errorf("the unit has no %q:\n%s", want, unit)
	}
	site := filepath.Join(folder, "etc/bumpless/host.yaml")
	if err := os.WriteFile(site, []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	makeInstall(t, folder)
	if got := read(t, site); got != "mine" {
		t.Errorf("a second make install replaced the host file by %q; want it kept", got)
	}
}

func TestSystemdUnderstandsEachLineOfTheUnits(t *testing.T) {
	folder := install(t)
	for _, target := range []string{"sysinit", "basic", "shutdown", "network-online"} {
		// stubs for the standard targets that the units refer to
		if err := os.WriteFile(filepath.Join(folder, "usr/local/lib/systemd/system", target+".target"),
			[]byte("[Unit]\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	// systemd-analyze only warns about unknown settings and exits with status 0, so check its output too.
	out, err := exec.Command("systemd-analyze", "--root="+folder, "verify", "bumpless.service", "bumpless.slice",
		"bumpless-relay.service").CombinedOutput()
	if err != nil || len(out) > 0 {
		t.Errorf("systemd-analyze verify = %v: %s; want no output", err, out)
	}
}
