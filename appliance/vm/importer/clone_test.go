package importer

import (
	"fmt"
	"strings"
	"testing"

	"bumpless/appliance/config"
)

// guestOf parses a guest definition that must be valid for the test site.
func guestOf(t *testing.T, text string) config.Guest {
	t.Helper()
	g, err := site(t).ParseGuest("scada.yaml", []byte(text), nil)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

const small = "name: scada\nmemory_mib: 64\nbudget_ms: 300\nmac: 52:54:00:00:02:01\n"

func TestCloneDropsUniqueSettings(t *testing.T) {
	for _, c := range []struct{ what, more, has, lacks, notes string }{
		{"disk named after the guest", "disks: [{path: /srv/scada.img, kind: shared}]",
			"path: /srv/scada-test.img", "/srv/scada.img", "copied to /srv/scada-test.img"},
		{"second disk",
			"disks: [{path: /srv/scada.img, kind: shared}, {path: /srv/scada-data.img, kind: local, size_mib: 4}]",
			"path: /srv/scada-test-data.img\n    kind: local\n    format: raw\n    size_mib: 4\n    image: " +
				pendingImage, "", ""},
		{"disk named otherwise",
			"disks: [{path: /srv/scadas.img, kind: shared}]", "path: /srv/scada-test-scadas.img", "", ""},
		{"disc in a drive", "disks: [{path: /srv/scada.img, kind: shared}, {path: /srv/scada.iso, kind: cd}]",
			"path: /srv/scada.iso", "scada-test.iso", ""},
		{"port", "disks: [{path: /srv/d, kind: shared}]\nports: [{network: process, mac: 52:54:00:00:02:02, vlan: 7}]",
			"vlan: 7", "52:54:00", "mac: the clone has new MAC addresses"},
		{"partner", "disks: [{path: /srv/d, kind: shared}]\nredundancy_group: bay\nfailover: auto",
			"", "failover", "the clone has no partner"},
		{"device of the host",
			"disks: [{path: /srv/d, kind: shared}]\ndevices: [card]\nports: [{mac: 52:54:00:00:02:02, standby_for: " +
				"card}]", "ports:", "card", "devices: left out: only one guest can use card"},
		{"streams", "disks: [{path: /srv/d, kind: shared}]\nheartbeat_ms: 100\nstreams: [{sv: MU01}]", "", "MU01",
			"streams: left out"},
		{"host", "disks: [{path: /srv/d, kind: shared}]\npreferred_host: a\nautostart: false",
			"preferred_host: a", "autostart", "SSH keys"},
		{"firmware and TPM", "disks: [{path: /srv/d, kind: shared}]\ntpm: true", "tpm: true", "",
			"has the keys of scada"},
		{"identity", "disks: [{path: /srv/d, kind: shared, serial: LIC-1}]\nuuid: 6c1b5f0e-3b0f-4a38-9f6a-0c2f4b1a2d3e",
			"serial: LIC-1", "6c1b5f0e", "a new UUID"},
	} {
		was := guestOf(t, small+c.more+"\n")
		made, err := Clone(was, "scada-test")
		if err != nil {
			t.Errorf("%s: %v", c.what, err)
			continue
		}
		text := made.Guest.YAML()
		clone, err := site(t).ParseGuest("clone", text, []config.Guest{was})
		if err != nil {
			t.Errorf("%s: the site rejects the clone next to the original:\n%s%v", c.what, text, err)
			continue
		}
		text = clone.YAML()
		if got := string(text); !strings.Contains(got, c.has) || c.lacks != "" && strings.Contains(got, c.lacks) ||
			!strings.Contains(fmt.Sprint(made.Notes), c.notes) {
			t.Errorf("%s: the clone is\n%s%v\nwant %q, not %q, and the note %q", c.what, got, made.Notes, c.has,
				c.lacks, c.notes)
		}
	}
}

func TestCloneRejectsCephAndXenDisks(t *testing.T) {
	inCeph := guestOf(t, small+"disks: [{path: 'rbd:vms/scada', kind: shared}]\n")
	underXen := guestOf(t, small+"disks: [{path: /dev/san/scada, kind: shared}]\n")
	underXen.Hypervisor = config.XenHypervisor
	for want, was := range map[string]config.Guest{
		"disk rbd:vms/scada: the disk is stored in Ceph": inCeph,
		"disk /dev/san/scada: a disk under Xen":          underXen,
	} {
		if _, err := Clone(was, "scada-test"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Clone() = %v; want %q", err, want)
		}
	}
}
