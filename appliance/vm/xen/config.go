package xen

import (
	"cmp"
	"fmt"
	"strings"

	"bumpless/appliance/vm"
)

// port is a network port of a domain: its MAC address, its bridge and its interface name in dom0.
type port struct{ mac, bridge, name string }

// ports returns the guest's ports that have a bridge on this host.
func (r *Runner) ports(s vm.Spec, epoch uint64) (list []port) {
	for _, p := range s.Ports {
		if p.Bridge != "" {
			list = append(list, port{p.MAC, p.Bridge, r.Tap(s.Name, epoch, len(list))})
		}
	}
	return list
}

// cpuWeight is the scheduler weight of a guest domain (xl.cfg(5)). It is below dom0's 256, so that lease renewal and
// the watchdog take precedence when dom0 shares a CPU with guests.
const cpuWeight = 64

// fields maps xl.cfg keys to the corresponding fields of a guest definition, for error messages.
var fields = map[string]string{"ramdisk": "initrd", "extra": "cmdline"}

// configuration returns the xl.cfg(5) file of a domain. The domain type is PVH, which needs no QEMU and can migrate
// with Debian's Xen, although that is built without shadow paging.
func configuration(s vm.Spec, domain string, ports []port) (string, error) {
	if s.Kernel == "" {
		return "", fmt.Errorf("a guest under Xen needs a kernel: set guests[].kernel and initrd")
	}
	var b strings.Builder
	var bad error
	text := func(name, value string) {
		q, err := quote(value)
		if err != nil {
			bad = fmt.Errorf("%s: %w", cmp.Or(fields[name], name), err)
		}
		fmt.Fprintf(&b, "%s = %s\n", name, q)
	}
	texts := func(name string, values []string) {
		var list []string
		for _, v := range values {
			q, err := quote(v)
			if err != nil {
				bad = fmt.Errorf("%s: %w", name, err)
			}
			list = append(list, q)
		}
		fmt.Fprintf(&b, "%s = [%s]\n", name, strings.Join(list, ", "))
	}
	text("name", domain)
	text("type", "pvh")
	fmt.Fprintf(&b, "memory = %d\nvcpus = %d\ncpu_weight = %d\n", s.MemoryMiB, s.VCPUs, cpuWeight)
	text("kernel", s.Kernel)
	if s.Initrd != "" {
		text("ramdisk", s.Initrd)
	}
	text("extra", s.Cmdline)
	if len(s.HostCPUs) > 0 {
		text("cpus", strings.Trim(strings.ReplaceAll(fmt.Sprint(s.HostCPUs), " ", ","), "[]"))
	}
	// Make Xen destroy the domain after a shutdown, reboot or crash instead of restarting it, because only the daemon
	// may restart a guest.
	for _, event := range []string{"on_poweroff", "on_reboot", "on_crash", "on_watchdog", "on_soft_reset"} {
		text(event, "destroy")
	}
	var disks []string
	for i, d := range s.Disks {
		disks = append(disks, disk(i, d))
	}
	if len(disks) > 0 {
		texts("disk", disks)
	}
	var vifs []string
	for _, p := range ports {
		vifs = append(vifs, fmt.Sprintf("mac=%s,bridge=%s,vifname=%s", p.mac, p.bridge, p.name))
	}
	texts("vif", vifs)
	return b.String(), bad
}

// quote quotes text for xl.cfg. It uses no escape sequences, because xl versions interpret them differently.
func quote(text string) (string, error) {
	for _, delimiter := range []string{`"`, "'"} {
		if !strings.ContainsAny(text, delimiter+"\\\n\r") {
			return delimiter + text + delimiter, nil
		}
	}
	return `""`, fmt.Errorf(
		"%.80q contains both kinds of quotation marks, a backslash or a line break, which xl does not accept", text)
}
