package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/vm/xen"
)

func TestEvaluateXen(t *testing.T) {
	for _, c := range []struct {
		info xen.Info
		want string // part of the reported problem; "" for no problem
	}{
		{xen.Info{Version: "4.17.7", PVH: true, Disks: true, TotalMiB: 8192, Dom0MiB: 1024}, ""},
		{xen.Info{Version: "4.17.7", PVH: true, TotalMiB: 8192, Dom0MiB: 1024}, "xen-blkback"},
		{xen.Info{Version: "4.17.7", TotalMiB: 8192, Dom0MiB: 1024}, "nested page tables"},
		{xen.Info{Version: "4.17.7", PVH: true, TotalMiB: 4200, Dom0MiB: 1024}, "this host has 4200 MiB"},
		{xen.Info{Version: "4.17.7", PVH: true, TotalMiB: 8192, Dom0MiB: 8000}, "dom0 has 8000"},
	} {
		var wrong []string
		for _, f := range evaluateXen(c.info, 4096) {
			if f.Severity != OK {
				wrong = append(wrong, f.Summary)
			}
		}
		if (c.want == "") != (len(wrong) == 0) || !strings.Contains(strings.Join(wrong, "; "), c.want) {
			t.Errorf("evaluateXen(%+v) = %q; want %q", c.info, wrong, c.want)
		}
	}
}

func TestXendomainsIsDetected(t *testing.T) {
	etc := t.TempDir()
	if found := checkXendomains(etc); len(found) != 0 {
		t.Errorf("checkXendomains() without the service = %+v; want nothing", found)
	}
	link := filepath.Join(etc, "rc3.d", "S01xendomains")
	if err := errors.Join(os.Mkdir(filepath.Dir(link), 0o755), os.Symlink("../init.d/xendomains", link)); err != nil {
		t.Fatal(err)
	}
	if found := checkXendomains(etc); len(found) != 1 || found[0].Severity != Critical {
		t.Errorf("checkXendomains() = %+v; want one critical finding", found)
	}
}
