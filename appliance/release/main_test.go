package main

import (
	"crypto/ed25519"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/testbed/repo"
)

func wantError(t *testing.T, what string, err error, text string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), text) {
		t.Errorf("%s: error %v; want %q", what, err, text)
	}
}

func TestDevelopmentKeysAreRefused(t *testing.T) {
	dev, own := filepath.Join(t.TempDir(), "dev"), filepath.Join(t.TempDir(), "own")
	open := func(o options) error { return (&release{options: o}).openKeys() }
	wantError(t, "no keys", open(options{devKeys: dev}), "ALLOW_DEV_KEYS=1")
	must(t, open(options{devKeys: dev, allowDevelopment: true}))
	wantError(t, "the keys of another checkout", open(options{keys: dev, devKeys: own}), "development keys")
	wantError(t, "a mistyped folder", open(options{keys: own, devKeys: dev}), "NEW_KEYS=1")
	must(t, open(options{keys: own, devKeys: dev, newKeys: true}))
	command(t, dev, "cp", "update.key", own)
	wantError(t, "a copied update key", open(options{keys: own, devKeys: dev}), "development keys")
}

func TestUncommittedChangesAreRefused(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	t.Setenv("GIT_COMMITTER_DATE", "1700000000 +0100")
	command(t, dir, "git", "init")
	command(t, dir, "git", "-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "--allow-empty", "-m", "a")
	if s, err := readSource(t.Context(), dir, false); err != nil || s.dirty || s.time.Unix() != 1700000000 {
		t.Errorf("readSource() = %v, %v; want a clean source with the commit's time", s, err)
	}
	must(t, os.WriteFile(filepath.Join(dir, "new.go"), nil, 0o644))
	_, err := readSource(t.Context(), dir, false)
	wantError(t, "an untracked file", err, "new.go")
	if s, err := readSource(t.Context(), dir, true); err != nil || !s.dirty {
		t.Errorf("with ALLOW_DIRTY, readSource() = %v, %v; want a dirty source", s, err)
	}
}

func TestOptionsAreCheckedBeforeAnythingIsBuilt(t *testing.T) {
	wantError(t, "a path as version", run(t.Context(), options{version: "../1"}), "VERSION")
	wantError(t, "an unknown part", run(t.Context(), options{version: "1.0.0", only: "image,deb"}), `"deb"`)
	if got, err := selectParts("image, package"); len(got) != 2 || err != nil {
		t.Errorf("selectParts() = %d parts, %v; want 2", len(got), err)
	}
}

// The test runs the commands that the documentation gives.
func TestDocumentedCommandsVerifyARelease(t *testing.T) {
	page, err := os.ReadFile(repo.Path("appliance/docs/howto/release.md"))
	must(t, err)
	var script string
	for line := range strings.Lines(string(page)) {
		if strings.HasPrefix(line, "    ssh-keygen -Y") || strings.HasPrefix(line, "    sha256sum") {
			script += line
		}
	}
	signed := func(seed byte) (string, ed25519.PrivateKey) {
		dir, key := t.TempDir(), ed25519.NewKeyFromSeed(append(make([]byte, ed25519.SeedSize-1), seed))
		must(t, os.WriteFile(filepath.Join(dir, "program"), []byte("genuine"), 0o644))
		must(t, signFolder(dir, key))
		return dir, key
	}
	dir, key := signed(1)
	if out := command(t, dir, "sh", "-ec", script); !strings.Contains(out, fingerprint(key)) ||
		!strings.Contains(out, "program: OK") {
		t.Errorf("the verification prints %q; want the key %s and the file", out, fingerprint(key))
	}
	other, _ := signed(2)
	for _, forgery := range []string{"echo forged >program", "echo forged >program; sha256sum program >SHA256SUMS",
		"cp " + other + "/SHA256SUMS.sig ."} {
		dir, _ := signed(1)
		command(t, dir, "sh", "-ec", forgery)
		verify := exec.Command("sh", "-ec", script)
		if verify.Dir = dir; verify.Run() == nil {
			t.Errorf("after %q, the release is verified; want an error", forgery)
		}
	}
}

func TestExampleICDDescribesTheHostsAndGuests(t *testing.T) {
	icd, err := exampleICD(repo.Root(), "1.2.3")
	must(t, err)
	for _, want := range []string{"<SCL ", "BUMPLESS1", "host-b", "guest main2", "1.2.3"} {
		if !strings.Contains(icd, want) {
			t.Errorf("the ICD lacks %q", want)
		}
	}
	if again, _ := exampleICD(repo.Root(), "1.2.3"); again != icd { // an error gives another text
		t.Error("two ICD files of the same site differ")
	}
}
