package config

import (
	"reflect"
	"strings"
	"testing"
)

// withDisks returns a site file whose two guests have the given disks.
func withDisks(first, second string) string {
	return `version: 1
site: north
hosts:
  - {name: host-a, role: server, lan_a: 10.1.0.1, memory_for_guests_mib: 8192, bus_bridge: br, watchdog: {kind: device}}
guests:
  - name: g1
    memory_mib: 64
    kernel: /k
    initrd: /i
    mac: 52:54:00:00:01:01
    budget_ms: 300
    disks: ` + first + `
  - {name: g2, memory_mib: 64, kernel: /k, initrd: /i, mac: 52:54:00:00:01:02, budget_ms: 300, disks: ` + second + `}
`
}

func TestDisksAreRead(t *testing.T) {
	s, err := Parse("f",
		[]byte(withDisks("[{path: /a, kind: shared}, {path: /b, kind: local, format: qcow2, size_mib: 64}]", "[]")))
	if err != nil {
		t.Fatal(err)
	}
	want := []Disk{{
		Path:   "/a",
		Kind:   DiskShared,
		Format: FormatRaw,
		Bus:    BusVirtio,
	}, {Path: "/b", Kind: DiskLocal, Format: FormatQcow2, SizeMiB: 64, Bus: BusVirtio}}
	if got := s.Guests[0].Disks; !reflect.DeepEqual(got, want) {
		t.Errorf("disks = %+v; want %+v", got, want)
	}
}

func TestInvalidDisksAreRejected(t *testing.T) {
	for _, c := range []struct{ first, second, want string }{
		{"[{kind: shared}]", "[]", `f:12:13: $.guests[0].disks[0].path: missing: want an absolute path`},
		{"[{path: /a}]", "[]", `f:12:13: $.guests[0].disks[0].kind: missing: want shared, local, read-only or cd`},
		{"[{path: /a, kind: local}]", "[]", "f:12:13: $.guests[0].disks[0].size_mib: missing: want 1 to"},
		{"[{path: /a, kind: shared, size_mib: 64}]", "[]",
			"f:12:48: $.guests[0].disks[0].size_mib: 64, but a shared disk has the size of its image"},
		{"[{path: /a, kind: shared}, {path: /a, kind: shared}]", "[]",
			"f:12:46: $.guests[0].disks[1].path: disk /a is used by $.guests[0].disks[0].path already"},
		{"[{path: /a, kind: shared}]", "[{path: //a/., kind: shared}]",
			"$.guests[1].disks[0].path: disk /a is used by $.guests[0].disks[0].path already"},
		{"[{path: /a, kind: shared, replicate: true}]", "[]",
			"f:12:49: $.guests[0].disks[0].replicate: a shared disk needs no replica"},
		{"[{path: /a, kind: local, size_mib: 1, replicate: true}, " +
			"{path: /b, kind: local, size_mib: 1, replicate: false}]", "[]", "true for one local disk and false for"},
		{"[{path: /a, kind: shared, bus: ide}]", "[]", `"ide", want virtio, sata or scsi`},
		{"[{path: rbd:vms/a, kind: local, size_mib: 1}]", "[]",
			`"local", but all servers share a Ceph image: want shared`},
		{"[{path: rbd:vms/a, kind: shared, format: qcow2}]", "[]", "holds raw data: want raw"},
		{"[{path: rbd:vms/a, kind: shared, image: debian}]", "[]", "create a Ceph image with Ceph's tools"},
		{"[{path: rbd:a, kind: shared}]", "[]", "f:12:20: $.guests[0].disks[0].path: \"rbd:a\", want rbd:POOL/IMAGE"},
		{"[{path: rbd:vms/a, kind: shared, ceph_user: 'a:b'}]", "[]",
			"$.guests[0].disks[0].ceph_user: \"a:b\" is not a valid Ceph user"},
		{"[{path: rbd:vms/a, kind: shared, ceph_monitors: [10.1.0.9]}]", "[]",
			"$.guests[0].disks[0].ceph_monitors: \"10.1.0.9\" is not a valid Ceph monitor"},
		{"[{path: /a, kind: shared, ceph_monitors: ['10.1.0.9:6789']}]", "[]", "the disk is not a Ceph image"},
		{"[{path: /a, kind: shared, ceph_user: libvirt}]", "[]", "the disk is not a Ceph image"},
		{"[{path: rbd:vms/a, kind: shared}]", "[{path: rbd:vms/a, kind: shared}]",
			"$.guests[1].disks[0].path: disk rbd:vms/a is used by $.guests[0].disks[0].path already"},
		{"{path: /a}", "[]", "$.guests[0].disks: want a list"},
		{"[" + strings.Repeat("{path: /a, kind: shared}, ", 8) + "{path: /b, kind: shared}]", "[]",
			"f:12:5: $.guests[0].disks: 9 disks, at most 8"},
	} {
		_, err := Parse("f", []byte(withDisks(c.first, c.second)))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("disks: %.50s %.50s: Parse() = %v; want %s", c.first, c.second, err, c.want)
		}
	}
}

func TestReplicatedSharedDiskError(t *testing.T) {
	_, err := Parse("f", []byte(withDisks("[{path: /a, kind: shared, replicate: true}]", "[]")))
	if err == nil || strings.Contains(err.Error(), "a failover needs all") {
		t.Errorf("Parse() = %v; want only the error about the shared disk", err)
	}
}

func TestLocalDisksAreReplicatedByDefault(t *testing.T) {
	const other = "{path: /b, kind: local, size_mib: 1}]"
	var first Guest
	for i, c := range []struct {
		disks             string
		wanted, byDefault bool
	}{
		{"[{path: /a, kind: local, size_mib: 1}, " + other, true, true},
		{"[{path: /a, kind: local, size_mib: 1, replicate: true}, " + other, true, false},
		{"[{path: /a, kind: local, size_mib: 1, replicate: false}, " + other, false, false},
		{"[{path: /a, kind: shared}]", false, false},
	} {
		site, err := Parse("f", []byte(withDisks(c.disks, "[]")))
		if err != nil {
			t.Fatal(err)
		}
		site, err = Parse("f", site.YAML())
		if err != nil {
			t.Fatal(err)
		}
		g := site.Guests[0]
		if wanted, byDefault := g.Replication(); wanted != c.wanted || byDefault != c.byDefault {
			t.Errorf("%s: Replication() = %v, %v; want %v, %v", c.disks, wanted, byDefault, c.wanted, c.byDefault)
		}
		if i == 0 {
			first = g
		}
		if len(g.Disks) == 2 && !g.SameHardware(first) {
			t.Errorf("%s: SameHardware() = false; want a change of replicate to need no restart", c.disks)
		}
	}
}
