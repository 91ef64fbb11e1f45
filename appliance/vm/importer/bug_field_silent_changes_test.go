//go:build knownbugs

package importer

import (
	"fmt"
	"strings"
	"testing"

	"bumpless/appliance/config"
)

const plainDomain = `<domain type='kvm'><name>g</name><memory unit='MiB'>512</memory><vcpu>4</vcpu>TOP
<os firmware='efi'><type arch='x86_64' machine='pc-q35-8.2'>hvm</type>OS</os>
<devices>
<disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='/srv/g.img'>SOURCE</source><target dev='vda' bus='virtio'/>DISK</disk>
<interface type='bridge'><mac address='52:54:00:00:00:01'/><source bridge='br0'/><model type='virtio'/>PORT</interface>
</devices></domain>`

// outcome imports a file and returns the error, or the definition with its notes, as text.
func outcome(t *testing.T, file, text string) string {
	list, err := Import(file, []byte(text), "", Options{Site: site(t), BudgetMs: 300, Disks: config.DiskShared})
	return fmt.Sprint(list, err)
}

func domainWith(at, xml string) string {
	return strings.NewReplacer("TOP", "", "OS", "", "SOURCE", "", "DISK", "", "PORT",
		"").Replace(strings.Replace(plainDomain, at, xml, 1))
}

// Each of these elements changes the guest's behaviour. The import may apply, note or reject it, but not ignore it.
func TestWhatChangesAGuestChangesItsImport(t *testing.T) {
	plain := outcome(t, "g.xml", domainWith("TOP", ""))
	for _, c := range []struct{ at, xml string }{
		{"DISK", "<readonly/>"},
		{"DISK", "<transient/>"},
		{"DISK", "<encryption format='luks'><secret type='passphrase' usage='g'/></encryption>"},
		{"SOURCE", "<slices><slice type='storage' offset='1048576' size='8388608'/></slices>"},
		{"DISK", "<serial>LIC-0001</serial>"},
		{"PORT", "<link state='down'/>"},
		{"PORT", "<filterref filter='clean-traffic'/>"},
		{"TOP", "<uuid>11111111-2222-3333-4444-555555555555</uuid>"},
		{"TOP", "<clock offset='timezone' timezone='Europe/Paris'/>"},
	} {
		if outcome(t, "g.xml", domainWith(c.at, c.xml)) == plain {
			t.Errorf("%s: silently dropped", c.xml)
		}
	}
}

func TestAClockInUTCStaysInUTC(t *testing.T) {
	const hyperV = "<features><hyperv><relaxed state='on'/></hyperv></features>"
	if outcome(t, "g.xml", domainWith("TOP", hyperV+"<clock offset='utc'/>")) == outcome(t, "g.xml",
		domainWith("TOP", hyperV+"<clock offset='localtime'/>")) {
		t.Error("both clocks show local time")
	}
}

// libvirt users commonly disable Secure Boot by using capable firmware without enrolled keys, which boots any system.
func TestAFirmwareWithoutKeysIsNoSecureBoot(t *testing.T) {
	got := outcome(t, "g.xml", domainWith("OS",
		"<firmware><feature enabled='no' name='enrolled-keys'/><feature enabled='yes' name='secure-boot'/></firmware>"))
	if strings.Contains(got, "uefi-secure") {
		t.Error("firmware: uefi-secure, which does not start the guest's unsigned system")
	}
}

const plainInventory = `VMs:
  hosts:
    g:
      vm_disk: /srv/g.qcow2
      cpuset: [4, 5]
      bridges: [{name: br0, mac_address: "52:54:00:00:00:01"}]
`

// SEAPATH's template for ABB's SSC600 SW has a BIOS, huge pages, pinned SCHED_FIFO vCPUs and a watchdog that resets.
func TestAnotherTemplateOfSEAPATHIsNotTakenForTheStandardOne(t *testing.T) {
	got := outcome(t, "vms.yaml", plainInventory+"      vm_template: ../templates/vm/ssc600sw.xml.j2\n")
	if strings.Contains(got, "firmware: uefi") {
		t.Errorf("a BIOS guest becomes\n%s", got)
	}
}
