package fake

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// vendorDevices defines the disks and the TPM of the two redundant guests in this test. The paths in it do not exist on
// any machine.
const vendorDevices = `<devices>
  <disk type="file" device="disk">
    <driver type="qcow2"/><source file="/vendor/images/relay.qcow2"/><target dev="vda" bus="virtio"/>
  </disk>
  <disk type="file" device="cdrom">
    <source file="/vendor/images/tools.iso"/><target dev="sda" bus="sata"/><readonly/>
  </disk>
  <tpm model="tpm-crb"><backend type="emulator" version="2.0"/></tpm>`

// An engineer adds two redundant guests from a computer that is not one of the servers. If either guest is refused,
// neither is added.
func TestE2EPartnersAreAddedWithTheirDisksFromALaptop(t *testing.T) {
	withoutSwtpm(t)
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	c.issue("erik", api.Engineer)
	content := bytes.Repeat([]byte("a vendor's disk "), 128<<10) // 2 MiB
	raw := c.file("relay.img", string(content))
	qemuImg := func(words ...string) {
		t.Helper()
		if out, err := exec.Command("qemu-img", words...).CombinedOutput(); err != nil {
			t.Fatalf("qemu-img %v = %v: %s", words, err, out)
		}
	}
	qemuImg("convert", "-O", "qcow2", raw, filepath.Join(c.Options().Dir, "relay.qcow2"))
	c.file("tools.iso", strings.Repeat("disc", 512))
	c.file("prot3.permall", "the disk's key")
	scd := "<?xml version='1.0' encoding='ISO-8859-1'?><SCL><Header id='M\xfcnster'/>"
	add := []string{"--site", c.SiteFile(), "--host", hostA, "--cert", filepath.Join(c.PKIDir(), "erik.crt"),
		"guest", "add", "--group", "bay-1", "--budget-ms", "1200", "--network", "br-old=station"}
	for n := 2; n <= 3; n++ {
		scd += fmt.Sprintf(`<IED name="PROT%d"><AccessPoint name="P"><Server><LDevice inst="LD0"><LN0>
			<GSEControl name="gcbTrip" datSet="d"/></LN0></LDevice></Server></AccessPoint></IED>`, n)
		add = append(add, c.file(fmt.Sprintf("prot%d.xml", n),
			strings.Replace(libvirtXMLOf(n, "br-old"), "<devices>", vendorDevices, 1)))
	}
	add = append(add, "--scd", c.file("station.scd", scd+"</SCL>"))

	// A removed guest has left a disk on host-b, which the command finds after it has created the disk on host-a.
	disk := func(host, guest string) string {
		return filepath.Join(c.Options().Dir, host, "state/disks", guest+".disk1.qcow2")
	}
	must(t, os.MkdirAll(filepath.Dir(disk(hostB, "prot3")), 0o700))
	qemuImg("create", "-f", "qcow2", disk(hostB, "prot3"), "2M")
	c.expectRefusal("--replace-disks", WitnessHost, add...)
	if out := c.expect("prot1", hostA, "guest", "list"); strings.Contains(out, "prot2") {
		t.Fatalf("after a refusal, guests = %s; want neither partner", out)
	}

	c.expect("read relay.qcow2: 2.4 MB of 2.4 MB", WitnessHost, append(add, "--replace-disks")...)
	for n, host := range map[int]string{2: hostA, 3: hostB} {
		guest := fmt.Sprint("prot", n)
		c.awaitFrame(host, n)
		qemuImg("compare", "-U", raw, disk(host, guest))
		e2e.AwaitStream(t, c.Cluster, hostA, guest, "on-time")
		_, err := os.Stat(filepath.Join(c.Options().Dir, host, "state/disks/prot2.disk2.raw"))
		must(t, err) // the CD image must exist on every server
	}
	c.expect("prot3.disk1.qcow2.bumpless-aside-", hostA, "disk", "list", "prot3")

	e2e.WaitFor(t, "the imported TPM state in guest prot3", func() bool {
		tpm, _ := os.ReadFile(filepath.Join(c.Options().Dir, hostB, "state/guests/prot3/tpm/tpm2-00.permall"))
		return string(tpm) == "the disk's key"
	})
	if images := c.expect("", hostB, "disk", "list"); strings.Contains(images, "upload") {
		t.Errorf("disk list = %s; want no temporary image", images)
	}
}
