package image

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"bumpless/appliance/config"
	. "bumpless/appliance/testbed/emulator"
	"bumpless/image/disk"
)

// Sizes in bytes of a prepared machine's disk and of the file system on its data partition.
const (
	preparedSize = 2 << 30
	dataSize     = 1 << 30
)

// prepared starts a new emulated machine with the test release "next", which supports fault injection. The machine is
// configured as a single-server site, as by setUpAlone. The configuration is written directly to its disk, which saves
// one emulated boot.
func prepared(t *testing.T) *Machine {
	t.Helper()
	dir := t.TempDir()
	o := Options{Dir: dir, Image: imageFile(t, "next/bumpless.img"), DiskSize: preparedSize}
	if err := o.Prepare(); err != nil {
		t.Fatal(err)
	}
	files, pki := filepath.Join(dir, "data"), filepath.Join(dir, "data/etc/pki")
	for _, folder := range []string{"etc", "var/lib/bumpless", "log"} {
		if err := os.MkdirAll(filepath.Join(files, folder), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	program(t, "pki", "init", pki, "alone")
	program(t, "pki", "issue", "--ca-dir", pki, "host-a", "HOST", "10.77.1.1", "10.77.2.1")
	const machine = `{"version":1,"name":"host-a","lan_a":{"mac":"%[1]s1","address":"10.77.1.1/24"},"lan_b":{"mac":"%[1]s2","address":"10.77.2.1/24"},"bus":{"mac":"%[1]s3","bridge":"br-bus"}}`
	configure(t, files, fmt.Sprintf(machine, firstMAC[:len(firstMAC)-1]), alone)
	fillData(t, o, files)
	m := switchOn(t, dir)
	awaitConsole(t, m, alonePrompt)
	eventually(t, m, "site recover", "a new Raft log begins")
	return m
}

// configure writes what the setup console would write into the files of a data partition.
func configure(t *testing.T, files, machine, siteFile string) {
	t.Helper()
	site, err := config.Parse("site.yaml", []byte(siteFile))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(
		os.WriteFile(filepath.Join(files, "etc/machine.json"), []byte(machine), 0o600),
		site.Local().Write(filepath.Join(files, "etc/host.yaml")),
		config.Saved{Site: site}.Write(filepath.Join(files, site.StateDir)),
	); err != nil {
		t.Fatal(err)
	}
}

// fillData puts files on the data partition of a machine that is off.
func fillData(t *testing.T, o Options, files string) {
	t.Helper()
	image := o.Path("data.img")
	for _, c := range [][]string{
		{"/usr/sbin/mke2fs", "-q", "-t", "ext4", "-L", "bumpless-data", "-d", files, image, fmt.Sprintf("%dk",
			dataSize>>10)},
		{"dd", "if=" + image, "of=" + o.Path("disk.img"), "bs=1M", fmt.Sprintf("seek=%d", disk.Start(disk.Data)>>20),
			"conv=notrunc,sparse"},
		{"rm", image},
	} {
		if out, err := exec.Command(c[0], c[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", c, err, out)
		}
	}
}
