package guestadd

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/host/input"
	"bumpless/appliance/vm/firmware"
)

const siteText = `version: 1
site: s
hosts: [{name: a, role: server, lan_a: 10.0.0.1, memory_for_guests_mib: 999, bus_bridge: br, watchdog: {kind: device}}]
`

// An uploaded file must not make the process read a file of the host, whichever way it names that file.
func TestUploadsCannotNameFilesOfTheHost(t *testing.T) {
	site, err := config.Parse("site.yaml", []byte(siteText))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	content := map[string][]byte{
		"disk.raw": make([]byte, 1<<20), "vars.fd": make([]byte, firmware.VariablesBytes),
		"station.scd": []byte("<SCL/>"),
	}
	uploads := map[string]*io.SectionReader{}
	for name, b := range content {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
		uploads[name] = io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b)))
	}
	const domain = `<domain type="kvm"><name>g</name><memory unit="MiB">64</memory><vcpu>1</vcpu>
		<os firmware="efi"><type machine="q35">hvm</type><nvram>%[1]s/vars.fd</nvram></os><devices>
		<disk type="file"><driver type="raw"/><source file="%[1]s/disk.raw"/><target dev="vda" bus="virtio"/></disk>
		<interface type="bridge"><mac address="52:54:00:00:00:01"/><source bridge="br"/><model type="virtio"/></interface>
		</devices></domain>`
	for _, folder := range []string{dir, "../../../.." + dir} {
		read := func(files input.Files, text string) string {
			list, err := Import{Files: files, OnHost: true, BudgetMs: 300}.Read(site,
				[]Source{{input.UploadDir + "/g", fmt.Appendf(nil, text, folder)}})
			if err != nil {
				return err.Error()
			}
			return fmt.Sprint(list[0].Copies, len(list[0].Firmware))
		}
		const native = "name: g\nmemory_mib: 64\nbudget_ms: 300\nkernel: /k\ninitrd: /i\nmac: 52:54:00:00:00:01\n" +
			"streams: [{scd: %s/station.scd, ied: G}]\n"
		onlyDisk := input.Uploaded(map[string]*io.SectionReader{"disk.raw": uploads["disk.raw"]})
		for _, c := range []struct {
			files      input.Files
			text, want string
		}{
			{input.Files{}, domain, "[{0 " + dir + "/disk.raw}] 1"},
			{input.Uploaded(uploads), domain, "[{0 /upload/disk.raw}] 1"},
			{onlyDisk, domain, "[{0 /upload/disk.raw}] 0"},
			{input.Uploaded(nil), domain, "the image was not uploaded"},
			{input.Files{}, native, `no IED "G"`},
			{input.Uploaded(nil), native, "file does not exist"},
		} {
			if got := read(c.files, c.text); !strings.Contains(got, c.want) {
				t.Errorf("Read(%.20q in %s, local: %v) = %s; want %s", c.text, folder, c.files.IsLocal(), got, c.want)
			}
		}
	}
}
