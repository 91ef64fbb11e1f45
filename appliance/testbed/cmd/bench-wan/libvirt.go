package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
)

// libvirtDirs are the libvirt directories of which each simulated host needs a private version.
var libvirtDirs = []string{"/etc/libvirt", "/var/lib/libvirt", "/var/log/libvirt", "/var/cache/libvirt"}

// libvirtdConf makes libvirtd listen without TLS or authentication, which is safe on the isolated test LAN.
const libvirtdConf = `listen_tls = 0
listen_tcp = 1
auth_tcp = "none"
listen_addr = "0.0.0.0"
unix_sock_group = "root"
host_uuid = "00000000-0000-4000-8000-%012d"
log_outputs = "2:stderr"
`

// qemuConf disables the libvirt features that are unavailable inside a namespace.
const qemuConf = `user = "root"
group = "root"
dynamic_ownership = 0
remember_owner = 0
security_driver = "none"
namespaces = []
cgroup_controllers = []
seccomp_sandbox = 0
stdio_handler = "file"
`

// startLibvirt runs the distribution's unmodified libvirtd on a test bed host, and waits until it answers.
func startLibvirt(ctx context.Context, h *testbed.Host, hosts string) error {
	for _, dir := range libvirtDirs {
		if err := os.MkdirAll(filepath.Join(h.Dir, dir), 0o755); err != nil {
			return fmt.Errorf("configure libvirt: %w", err)
		}
	}
	for name, text := range map[string]string{
		"etc/libvirt/libvirtd.conf": fmt.Sprintf(libvirtdConf, h.Number),
		"etc/libvirt/qemu.conf":     qemuConf,
		"hosts":                     hosts,
	} {
		if err := os.WriteFile(filepath.Join(h.Dir, name), []byte(text), 0o644); err != nil {
			return fmt.Errorf("configure libvirt: %w", err)
		}
	}
	script := "set -e\nmount --bind " + testbed.DiskDir + "/hosts /etc/hosts\nmkdir -p /run/lock\n"
	for _, dir := range libvirtDirs {
		script += fmt.Sprintf("mkdir -p %[1]s\nmount --bind %[2]s%[1]s %[1]s\n", dir, testbed.DiskDir)
	}
	if _, err := h.Exec(ctx, "sh", "-c", script); err != nil {
		return fmt.Errorf("configure libvirt: %w", err)
	}
	if _, err := h.StartDaemon(ctx, "libvirtd", "--listen"); err != nil {
		return err
	}
	for {
		_, err := virsh(ctx, h, "list")
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("libvirtd does not answer: %w", err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// virsh runs a virsh command on the host and returns its output.
func virsh(ctx context.Context, h *testbed.Host, args ...string) (string, error) {
	out, err := h.Exec(ctx, append([]string{"virsh", "--quiet"}, args...)...)
	return strings.TrimSpace(string(out)), err
}

// domain returns the libvirt XML of the protection guest.
func domain(kernel, initrd string, memoryMiB int, s protection.Settings) string {
	return fmt.Sprintf(`<domain type="qemu">
  <name>prot</name>
  <uuid>00000000-0000-4000-8000-0000000000ff</uuid>
  <memory unit="MiB">%d</memory>
  <vcpu>1</vcpu>
  <os>
    <type arch="x86_64" machine="pc-q35-10.0">hvm</type>
    <kernel>%s</kernel>
    <initrd>%s</initrd>
    <cmdline>%s</cmdline>
  </os>
  <features><acpi/></features>
  <cpu mode="maximum"/>
  <on_crash>destroy</on_crash>
  <devices>
    <emulator>/usr/bin/qemu-system-x86_64</emulator>
    <interface type="bridge">
      <mac address="52:54:00:00:00:01"/>
      <source bridge="%s"/>
      <model type="virtio"/>
      <rom enabled="no"/>
    </interface>
    <rng model="virtio"><backend model="random">/dev/urandom</backend></rng>
    <memballoon model="none"/>
  </devices>
</domain>
`, memoryMiB, kernel, initrd, testbed.BootLine+" "+s.CommandLine(), testbed.BusBridge)
}
