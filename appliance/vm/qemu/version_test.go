package qemu

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/migrate/qmp/qmptest"
)

// serveVersion starts a fake QMP monitor for an instance of main1 that reports the given version.
func (r *Runner) serveVersion(t *testing.T, epoch uint64, version string) (stop func()) {
	return qmptest.Serve(t, filepath.Join(r.Dir("main1", epoch), vm.DaemonSocket),
		func(c qmptest.Command) (string, error) {
			if c.Execute == "query-version" {
				return version, nil
			}
			return "", nil
		})
}

func TestVersionComesFromTheProcess(t *testing.T) {
	source := fakeQEMU(t, "10.0.3")     // the binary was updated while the guest ran
	dir, err := os.MkdirTemp("", "ver") // keep it short: socket paths are limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	source.RunDir = dir
	source.fakeInstance(t, 4)
	probe := func() vm.Capabilities {
		t.Helper()
		a, err := source.Probe(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	if v, err := probe().Version("main1"); err == nil ||
		!strings.Contains(err.Error(), "QEMU process of guest main1 did not report its version") {
		t.Errorf("Version() of a guest whose monitor does not answer = %q, %v; want an error", v, err)
	}
	end := source.serveVersion(t, 4, `{"qemu": {"major": 10, "minor": 0, "micro": 2}, "package": ""}`)
	a := probe()
	version, err := a.Version("main1")
	if err != nil || version != "10.0.2" || a.QEMUVersion != "10.0.3" {
		t.Fatalf("Version() = %q, %v beside a binary %s; want 10.0.2 beside 10.0.3", version, err, a.QEMUVersion)
	}
	end()
	if v, err := probe().Version("main1"); v != "10.0.2" {
		t.Errorf("Version() while the monitor is busy = %q, %v; want the cached version", v, err)
	}
	spec := vm.Spec{Guest: config.Guest{Name: "main1", Machine: "q35"}}
	there := vm.Capabilities{QEMUVersion: "10.0.2", Machines: []string{"q35"}, FreeMiB: vm.OverheadMiB}
	if err := there.CheckIncoming(spec, version); err != nil {
		t.Errorf("CheckIncoming() by a host that was not updated = %v; want nil", err)
	}
	there.QEMUVersion = "10.0.3"
	if err := there.CheckIncoming(spec, version); err == nil ||
		!strings.Contains(err.Error(), "between QEMU 10.0.2 and 10.0.3") {
		t.Errorf("CheckIncoming() by a host that was updated = %v; want an error", err)
	}
	if v, err := a.Version("main2"); err == nil {
		t.Errorf("Version() of a guest that is not there = %q; want an error", v)
	}
}
