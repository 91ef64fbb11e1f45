package build

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestTakeCopiesLibraries(t *testing.T) {
	to := t.TempDir()
	r := rootfs{from: "/", to: to, taken: map[string]bool{}}
	if err := r.take("usr/bin/xz"); err != nil { // xz needs more libraries than just libc
		t.Fatal(err)
	}
	// The copied dynamic linker must find every library under the new root.
	out, err := exec.Command(filepath.Join(to, interpreter), "--library-path",
		filepath.Join(to, libraryDirs[0]), "--list", filepath.Join(to, "usr/bin/xz")).CombinedOutput()
	if err != nil || !strings.Contains(string(out), filepath.Join(to, libraryDirs[0], "libc.so.6")) ||
		strings.Contains(string(out), "not found") {
		t.Errorf("its libraries are %s, %v", out, err)
	}
}

func TestTakeReportsMissingFile(t *testing.T) {
	r := rootfs{from: t.TempDir(), to: t.TempDir(), taken: map[string]bool{}}
	if err := r.take("usr/bin/none"); err == nil || !strings.Contains(err.Error(), "usr/bin/none") {
		t.Errorf("take() = %v; want the pattern named", err)
	}
}

func TestTakeCopiesLinkTargets(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	put(t, filepath.Join(from, "usr/lib/real"), []byte("text"))
	for _, l := range [][2]string{{"usr/share/relative", "../lib/real"}, {"usr/share/absolute", "/lib/real"}} {
		path := filepath.Join(from, l[0])
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(l[1], path); err != nil {
			t.Fatal(err)
		}
	}
	r := rootfs{from: from, to: to, taken: map[string]bool{}}
	if err := r.take("usr/share/*"); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(filepath.Join(to, "usr/lib/real")); err != nil || string(b) != "text" {
		t.Errorf("the file behind the links = %q, %v", b, err)
	}
}

func TestUsedOmitsUnusedPackages(t *testing.T) {
	all := []Package{{Name: "in", Files: []string{"a", "b"}}, {Name: "out", Files: []string{"c"}}}
	if got := used(all, map[string]bool{"b": true}); len(got) != 1 || got[0].Name != "in" {
		t.Errorf("used() = %v; want one package", got)
	}
}

func TestTheSBOMNamesPackagesAndModules(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sbom")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if err := WriteSBOM(path, "1.0",
		[]string{self}, []Package{{Name: "libc6", Version: "1:2.41", Architecture: "amd64"}},
		[]string{"pkg:npm/%40xterm/xterm@6.0.0"}); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"bomFormat": "CycloneDX"`, "pkg:deb/debian/libc6@1%3A2.41?arch=amd64",
		"pkg:golang/std@", `"name": "@xterm/xterm"`} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the SBOM has no %s", want)
		}
	}
}
