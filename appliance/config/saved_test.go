package config

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// installed runs Setup for the example site in a temporary directory.
func installed(t *testing.T) (hostFile string, site Site) {
	t.Helper()
	dir, err := os.MkdirTemp("", "bl") // run_dir must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	site = edited(t).On(Local{StateDir: dir + "/state", RunDir: dir + "/run", PKIDir: dir + "/pki"})
	if err := (Saved{Site: site}).Setup(dir + "/etc/host.yaml"); err != nil {
		t.Fatal(err)
	}
	return dir + "/etc/host.yaml", site
}

func damage(t *testing.T, path string) {
	t.Helper()
	if err := os.WriteFile(path, []byte("version: 1\nsite: [\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestBrokenHostFileUsesLastGood(t *testing.T) {
	path, site := installed(t)
	if l, problem, err := LoadLocal(path); problem != nil || err != nil || !reflect.DeepEqual(l, site.Local()) {
		t.Fatalf("LoadLocal() = %+v, %v, %v; want %+v", l, problem, err, site.Local())
	}
	damage(t, path)
	l, problem, err := LoadLocal(path)
	if err != nil || problem == nil || !strings.Contains(problem.Error(), "host.yaml:2:") ||
		!reflect.DeepEqual(l, site.Local()) {
		t.Errorf("LoadLocal() of a broken file = %+v, %v, %v; want the last good one and the position", l, problem, err)
	}
	damage(t, path+lastGoodSuffix)
	if _, _, err := LoadLocal(path); err == nil {
		t.Error("LoadLocal() without a good copy = nil; want an error")
	}
}

func TestAHostFileHasNoSiteSettings(t *testing.T) {
	for text, want := range map[string]string{
		string(Example): "this is a site file",
		string(edited(t).Local().YAML()) + "timing: {lease_ms: 1}\n": `unknown field "timing"`,
		"version: 1\nsite: s\n": "$.peers",
	} {
		if _, err := ParseLocal("host.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ParseLocal(%.40q) = %v; want an error with %q", text, err, want)
		}
	}
}

func TestEitherSavedCopyIsEnough(t *testing.T) {
	for _, lost := range []string{"run", "state"} {
		_, site := installed(t)
		l := site.Local()
		damage(t, filepath.Join(l.StateDir, "..", lost, savedName))
		if saved, err := l.Saved(); err != nil || len(Diff(saved.Site, site)) > 0 {
			t.Errorf("Saved() with a damaged copy in %s = %v; want the other copy", lost, err)
		}
	}
	if _, err := (Local{StateDir: t.TempDir(), RunDir: t.TempDir()}).Saved(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Saved() of a new host = %v; want fs.ErrNotExist", err)
	}
}

func TestSetupKeepsTheClustersConfiguration(t *testing.T) {
	path, site := installed(t)
	site.Revision = 3
	if err := site.Local().Save(Saved{Site: site, LogID: "log"}); err != nil {
		t.Fatal(err)
	}
	if err := (Saved{Site: site}).Setup(path); !errors.Is(err, ErrAlreadyMember) {
		t.Errorf("Setup() on a member = %v; want ErrAlreadyMember", err)
	}
}

func FuzzHostFiles(f *testing.F) {
	f.Add(mustParse(f, Example).Local().YAML())
	f.Add([]byte(`{"version":1,"site":"version: 1"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if l, err := ParseLocal("host.yaml", b); err == nil && len(l.Peers) == 0 {
			t.Error("ParseLocal() accepted a file without peers")
		}
		if s, err := parseSaved("config.json", b); err == nil && len(s.Site.Hosts) == 0 {
			t.Error("parseSaved() accepted a site without hosts")
		}
	})
}

func TestSetupRejectsUnreadableSite(t *testing.T) {
	path, site := installed(t)
	// A large SCL file can expand to more streams than the limit allows.
	site.Guests[0].Streams = slices.Repeat([]Stream{{GOOSE: "ref", RatePerS: 4000}}, maxStreams+1)
	if err := (Saved{Site: site}).Setup(path); err == nil || !strings.Contains(err.Error(), "65 streams") {
		t.Errorf("Setup() = %v; want an error that names the field", err)
	}
}
