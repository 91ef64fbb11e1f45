package qemu

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
	"bumpless/migrate/qmp/qmptest"
)

func TestParseModel(t *testing.T) {
	for model, want := range map[string]map[string]bool{
		"host":                                  {},
		"max,-avx,+x2apic":                      {"avx": false, "x2apic": true},
		"EPYC,sse4_1=off,pcid=on,hv-time,,+a_b": {"sse4-1": false, "pcid": true, "hv-time": true, "a-b": true},
		"Westmere,model-id=x,phys-bits=40":      {},
	} {
		name, options := parseModel(model)
		if before, _, _ := strings.Cut(model, ","); name != before || !maps.Equal(options, want) {
			t.Errorf("parseModel(%q) = %q, %v; want %v", model, name, options, want)
		}
	}
}

// The host lacks AVX. QEMU's definition of Skylake still lists it, so readCPUs must drop it.
func TestModelFlagsAreLimitedByHost(t *testing.T) {
	models := map[string]string{
		"max":     `"sse2": true, "mds-no": true, "aes": true, "avx": false, "level": 13`,
		"Skylake": `"sse2": true, "mds-no": true, "avx": true, "aes": true`,
		"Penryn":  `"sse2": true, "aes": false`,
	}
	path := filepath.Join(t.TempDir(), "q")
	qmptest.Serve(t, path, func(c qmptest.Command) (string, error) {
		if c.Execute == "query-cpu-definitions" {
			return `[{"name": "max", "migration-safe": false, "unavailable-features": []}, {"name": "Penryn", "migration-safe": true, "unavailable-features": []}, ` +
				`{"name": "Skylake", "migration-safe": true, "unavailable-features": ["avx"]}, {"name": "Odd", "migration-safe": true}]`, nil
		}
		name, _ := c.Arguments["model"].(map[string]any)["name"].(string)
		if props, known := models[name]; known {
			return `{"model": {"name": "x", "props": {` + props + `}}}`, nil
		}
		return "", errors.New("no such CPU model")
	})
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	q, err := qmp.Dial(ctx, path)
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	c, err := readCPUs(ctx, q, []string{"Skylake", "max", "nonsense"})
	if err != nil || !slices.Equal(c.Flags["Skylake"], []string{"aes", "sse2"}) || len(c.Flags) != 2 {
		t.Errorf("flags = %v, %v; want aes and sse2 of Skylake, and none of a model that does not exist", c.Flags, err)
	}
	if want := map[string]int{"Penryn": 1}; !maps.Equal(c.Models, want) {
		t.Errorf("models = %v; want %v", c.Models, want)
	}
}

// This test uses the real QEMU that `make check` needs. A wrapper makes its first start fail, to exercise the retry.
func TestRealQEMUReportsCPUFlags(t *testing.T) {
	dir, err := os.MkdirTemp("", "cpu") // keep it short: socket paths are limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	binary := filepath.Join(t.TempDir(), "qemu")
	script := "#!/bin/sh\n[ -e $0.asked ] || { touch $0.asked; exit 1; }\nexec qemu-system-x86_64 \"$@\"\n"
	if err := os.WriteFile(binary, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	r := &Runner{
		Store: vm.Store{RunDir: dir,
			Specs: map[string]vm.Spec{"main1": {Guest: config.Guest{Name: "main1", CPU: "max"}, Accel: "tcg"}}},
		Binary: binary,
	}
	c := r.learnCPUs(t.Context(), "10", map[string]vm.Instance{"main1": {Guest: "main1", CPU: "max,-avx"}})
	if c.Problem != "" {
		t.Fatal(c.Problem)
	}
	lost, err := c.Lost(r.Specs["main1"], vm.CPUs{Started: map[string]string{"main1": "max"}, Flags: c.Flags})
	if err != nil || len(lost) != 0 {
		t.Errorf("Lost() = %v, %v; want none", lost, err)
	}
	if lost := vm.Without(c.Flags["max"], c.Flags["max,-avx"]); !slices.Contains(lost, "avx") {
		t.Errorf("flags of max that max,-avx lacks = %v; want avx among them", lost)
	}
	if c.Models["Westmere"] < 40 {
		t.Errorf("models = %v; want Westmere with 40 flags or more", c.Models)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("files left by the temporary QEMU = %v, %v; want none", left, err)
	}
}

func TestWindowsGetsHyperVAndLocalTime(t *testing.T) {
	s := vm.Spec{
		Guest: config.Guest{
			Name:      "w",
			MemoryMiB: 64,
			VCPUs:     1,
			Machine:   "pc-q35-10.0",
			CPU:       "Haswell-noTSX",
			Kernel:    "/k",
			Initrd:    "/i",
			OS:        config.Windows,
			Clock:     "localtime",
		},
		Accel: "kvm",
	}
	words, err := arguments(s, "/d", false)
	if line := strings.Join(words, " "); err != nil || !strings.Contains(line, "-cpu Haswell-noTSX,hv-relaxed=on,") ||
		!strings.Contains(line, "-rtc base=localtime") {
		t.Errorf("arguments() of a Windows guest = %s, %v; want Hyper-V's flags and local time", line, err)
	}
	if model := cpuModel(cpuArgument(s)); model != s.CPU {
		t.Errorf("cpuModel() = %s; want the configured model %s", model, s.CPU)
	}
}
