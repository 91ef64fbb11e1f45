package build

import (
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// By default, apt-get succeeds even if it cannot download any list. Later package lookups would then fail.
func TestAptRetriesUnreachableMirror(t *testing.T) {
	dir := t.TempDir()
	mirror, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := mirror.Addr().String()
	mirror.Close()
	err = errors.Join(os.MkdirAll(filepath.Join(dir, "lists", "partial"), 0o755),
		os.WriteFile(filepath.Join(dir, "status"), nil, 0o644),
		os.WriteFile(filepath.Join(dir, "sources.list"), []byte("deb [trusted=yes] http://"+address+"/ ./\n"), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("APT_CONFIG", filepath.Join(dir, "apt.conf")) // disable apt's own retries, which take 10 s
	if err := os.WriteFile(os.Getenv("APT_CONFIG"), []byte("Acquire::Retries \"0\";\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	d := debian{dir}
	if err := d.apt(t.Context(), []time.Duration{0}, "update"); err == nil || !strings.Contains(err.Error(), address) {
		t.Errorf("apt-get update without a mirror = %v; want an error that names it", err)
	}
	back := http.Server{
		Addr: address,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasSuffix(r.URL.Path, "/Packages") { // the mirror serves only an empty package list
				http.NotFound(w, r)
			}
		}),
	}
	defer back.Close()
	time.AfterFunc(300*time.Millisecond, func() { _ = back.ListenAndServe() })
	if err := d.apt(t.Context(), []time.Duration{0, 2 * time.Second}, "update"); err != nil {
		t.Errorf("apt-get update with a mirror that is back = %v", err)
	}
}

func TestACacheIsUsedWhereItHasAllPackages(t *testing.T) {
	names := filepath.Join(t.TempDir(), "names")
	if containsLines(names, []string{"kmod"}) {
		t.Error("a cache without a list of packages is used")
	}
	if err := os.WriteFile(names, []byte("kmod\novmf"), 0o644); err != nil {
		t.Fatal(err)
	}
	if !containsLines(names, []string{"ovmf"}) {
		t.Error("a cache that has more packages is not used")
	}
	if containsLines(names, []string{"kmod", "cryptsetup-bin"}) {
		t.Error("a cache that lacks a package is used")
	}
}
