package qemu

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/protection"
)

// bootDisk is a script that creates two images. boot.qcow2 boots under UEFI and holds systemd-boot, Debian's kernel
// and the protection guest. data.img is the guest's first disk, to which it writes.
const bootDisk = `set -eu
truncate -s 63M esp
/usr/sbin/mkfs.vfat -F 32 esp
mmd -i esp ::EFI ::EFI/BOOT ::loader ::loader/entries
mcopy -i esp /usr/lib/systemd/boot/efi/systemd-bootx64.efi ::EFI/BOOT/BOOTX64.EFI
mcopy -i esp "$KERNEL" ::vmlinuz
mcopy -i esp "$INITRD" ::initrd
printf 'title guest\nlinux /vmlinuz\ninitrd /initrd\noptions %s\n' "$CMDLINE" >guest.conf
mcopy -i esp guest.conf ::loader/entries/guest.conf
echo "${LOADER:-}" >loader.conf
mcopy -i esp loader.conf ::loader/loader.conf
truncate -s 64M raw
# one partition from 1 MiB on, 63 MiB long, of the type EFI system
printf '\0\0\0\0\357\0\0\0\0\010\0\0\0\370\001\0' | dd of=raw bs=1 seek=446 conv=notrunc
printf '\125\252' | dd of=raw bs=1 seek=510 conv=notrunc
dd if=esp of=raw bs=1M seek=1 conv=notrunc,sparse
qemu-img convert -O qcow2 raw boot.qcow2
truncate -s 8M data.img`

const domain = `<domain type='kvm'>
  <name>prot2</name>
  <uuid>6c1b5f0e-3b0f-4a38-9f6a-0c2f4b1a2d3e</uuid>
  <clock offset='timezone' timezone='Europe/Paris'><timer name='hpet' present='no'/></clock>
  <features><acpi/><pmu state='off'/><kvm><hint-dedicated state='on'/></kvm></features>
  <memory unit='MiB'>256</memory>
  <vcpu>1</vcpu>
  <os firmware='efi'><type arch='x86_64' machine='q35'>hvm</type></os>
  <devices>
    <disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='DIR/data.img'/>
      <target dev='vda' bus='virtio'/><serial>LIC-1</serial><address type='pci' bus='0x00' slot='0x01'/></disk>
    <disk type='file' device='disk'><driver name='qemu' type='qcow2'/><source file='DIR/boot.qcow2'/><target dev='vdb' bus='virtio'/></disk>
    <interface type='bridge'><mac address='52:54:00:00:02:02'/><source bridge='BRIDGE'/><model type='virtio'/>
      <address type='pci' bus='0x03' slot='0x00'/></interface>
    <interface type='bridge'>
      <mac address='52:54:00:00:02:03'/><source bridge='BRIDGE'/><model type='virtio'/><link state='down'/>
      <address type='pci' bus='0x04' slot='0x00'/></interface>
    <graphics type='vnc' port='-1'/>
    <video><model type='vga'/></video>
  </devices>
</domain>`

// The README's commands turn a qcow2 image and libvirt's XML into a guest. The guest boots under UEFI and moves with
// its disks. Its screen and its GOOSE stream are available on each server.
func TestE2EAGuestImportedFromLibvirtBootsAndMovesWithItsLocalDisks(t *testing.T) {
	c := newEmptyCluster(t)
	c.addedFromLibvirt(filepath.Join(c.Options().Dir, hostA), DiskDir)
}

func TestE2EAGuestImportedFromLibvirtBootsAndMovesOnSharedDisks(t *testing.T) {
	c := newTestCluster(t)
	dir := filepath.Join(c.Options().Dir, "prot2") // the test bed's hosts see the same folders
	must(t, os.Mkdir(dir, 0o700))
	c.addedFromLibvirt(dir, dir, "--disks", "shared")
}

// addedFromLibvirt creates a libvirt guest in folder, which host-a sees as path. It imports the guest and moves it.
func (c *testCluster) addedFromLibvirt(folder, path string, flags ...string) {
	t := c.t
	t.Helper()
	s := lightened(protection.Defaults())
	s.GocbRef, s.GooseAPPID = FakeRef(2), 0x1002
	c.makeBootDisk(folder, s)
	must(t, os.WriteFile(filepath.Join(folder, "prot2.xml"),
		[]byte(strings.NewReplacer("DIR", path, "BRIDGE", BusBridge).Replace(domain)), 0o600))

	began := time.Now()
	c.mustRun(hostA, append([]string{"guest", "add", path + "/prot2.xml", "--budget-ms",
		fmt.Sprint(testBudget.Milliseconds())}, flags...)...)
	first, err := c.Observer.Wait(s.GocbRef, 3*time.Minute, func(x Sighting) bool { return x.Report.DiskPasses > 0 })
	must(t, err)
	t.Logf("first report %.1f s after the guest was added", first.At.Sub(began).Seconds())
	c.mustRun(hostA, "guest", "console", "prot2", "--no-follow")
	c.seesScreen("prot2")

	c.supervises("prot2", s.GocbRef)
	// Adding a stream to the guest's definition makes the hosts forget its earlier frames. Let the guest send for 3 s,
	// so that they have frames to measure the next blackout against.
	known := time.Now().Add(3 * time.Second)
	_, err = c.Observer.Wait(s.GocbRef, time.Minute, func(x Sighting) bool { return x.At.After(known) })
	must(t, err)

	to := map[string]string{hostA: hostB, hostB: hostA}[first.Source]
	from := time.Now()
	c.mustRun(hostA, "guest", "move", "prot2", to)
	after, err := c.Observer.Wait(s.GocbRef, time.Minute, func(x Sighting) bool {
		return x.At.After(from) && x.Source == to && x.Report.DiskPasses >= first.Report.DiskPasses+2
	})
	must(t, err)
	if after.Report.BootID != first.Report.BootID || after.Report.CorruptPages != 0 || after.Report.DiskCorrupt != 0 {
		t.Errorf("after its move the guest reports %+v; want no reboot, and intact memory and disk", after.Report)
	}
	unplugged := `ip -o link show | grep ': tap' | grep -vc ' master '`
	if out, err := c.Bed.Host(to).Exec(within(t), "sh", "-c", unplugged); strings.TrimSpace(string(out)) != "1" {
		t.Errorf("%s has %s taps without a bridge, %v; want 1, for the port whose link is down", to, out, err)
	}
	c.seesScreen("prot2")
	c.measuresLatency()
	c.recordsBlackout("prot2")
}

// supervises adds a GOOSE stream to the definition of a running guest, and waits until both servers supervise it.
func (c *testCluster) supervises(guest, gocbRef string) {
	c.t.Helper()
	definition, err := c.bumpless(hostA, "guest", "export", guest)
	must(c.t, err)
	path := filepath.Join(c.Options().Dir, guest+".yaml")
	must(c.t, os.WriteFile(path, fmt.Appendf(nil, "%sstreams: [{goose: %s, max_time_ms: 1000}]\n", definition, gocbRef),
		0o600))
	c.mustRun(hostA, "guest", "edit", guest, path)
	e2e.AwaitStream(c.t, c.Cluster, hostA, guest, "on-time")
	e2e.AwaitStream(c.t, c.Cluster, hostB, guest, "on-time")
}

// recordsBlackout waits for the signed record of a move with the measured blackout of the guest.
func (c *testCluster) recordsBlackout(guest string) {
	c.t.Helper()
	measured := func(m evidence.Measurement) bool { return m.Guest == guest && m.Frames > 0 && m.MinBlackoutMs != nil }
	e2e.WaitFor(c.t, "the record of a move with the blackout of "+guest, func() bool {
		list, err := api.ListRecords.Call(within(c.t), c.Client(hostA), api.RecordsRequest{})
		must(c.t, err)
		return slices.ContainsFunc(list, func(e evidence.Envelope) bool {
			r, err := e.Record()
			return err == nil && r.Kind == evidence.Move && slices.ContainsFunc(r.Measured, measured)
		})
	})
}

// makeBootDisk runs the script bootDisk in a folder, for a guest with the given settings.
func (c *testCluster) makeBootDisk(folder string, s protection.Settings) {
	c.t.Helper()
	build := exec.Command("bash", "-c", bootDisk)
	build.Dir = folder
	build.Env = append(os.Environ(), "KERNEL="+c.Options().Kernel, "INITRD="+c.Options().Initrd,
		"CMDLINE="+BootLine+" "+s.CommandLine())
	if out, err := build.CombinedOutput(); err != nil {
		c.t.Fatalf("make the disk: %v: %s", err, out)
	}
}

// seesScreen connects to the guest's VNC screen through each server. One of the two must proxy the connection.
func (c *testCluster) seesScreen(guest string) {
	c.t.Helper()
	script := c.Options().Binary + " --site " + c.SiteFile() + " guest screen " + guest + ` --listen 127.0.0.1:5901 &
for i in $(seq 100); do
  if exec 3<>/dev/tcp/127.0.0.1/5901; then head -c 4 <&3; break; fi 2>/dev/null
  sleep 0.1
done
kill $!
wait`
	for _, host := range []string{hostA, hostB} {
		if out, err := c.Bed.Host(host).Exec(within(c.t), "bash", "-c", script); err != nil ||
			!strings.Contains(string(out), "RFB ") {
			c.t.Errorf("the screen of %s on %s = %q, %v; want VNC's greeting", guest, host, out, err)
		}
	}
}

// measuresLatency runs `bumpless host latency` for host-b from host-a. It ignores the exit status, which reports slow
// CPUs. A user namespace allows no real-time threads, so the measurement itself is tested in package latency.
func (c *testCluster) measuresLatency() {
	c.t.Helper()
	out, err := c.Bed.Host(hostA).Exec(within(c.t), "sh",
		"-c", c.Options().Binary+" --site "+c.SiteFile()+" host latency "+hostB+" --seconds 1; true")
	must(c.t, err)
	if !regexp.MustCompile(`(?m)^(0 +[1-9]\d* +\d+ µs|CPU 0 was not measured: become a realtime thread)`).Match(out) {
		c.t.Errorf("the latency of %s = %s; want how late its CPU 0 woke up, or why that is not known", hostB, out)
	}
	c.t.Logf("$ bumpless host latency %s\n%s", hostB, out)
}
