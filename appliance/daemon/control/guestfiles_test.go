package control

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

func TestOnlyEngineerMayAttachHostFiles(t *testing.T) {
	disk := config.Disk{Path: "/srv/g.img", Kind: config.DiskShared, Format: config.FormatRaw}
	asQcow2, key := disk, disk
	asQcow2.Format, key.Path = config.FormatQcow2, "/etc/bumpless/pki/ca.key"
	inCeph := config.Disk{Path: "rbd:vms/g", Kind: config.DiskShared, Format: config.FormatRaw, CephUser: "libvirt"}
	asAdmin := inCeph
	asAdmin.CephUser = "admin"
	had := config.Guest{Name: "g", MemoryMiB: 64, Disks: []config.Disk{disk}}
	with := func(disks ...config.Disk) config.Guest { return config.Guest{Name: "g", MemoryMiB: 128, Disks: disks} }
	for _, c := range []struct {
		name, role string
		was, g     config.Guest
		want       string // text expected in the error; "" if no error is expected
	}{
		{"an operator changes the memory", api.Operator, had, with(disk), ""},
		{"an operator removes the disk", api.Operator, had, with(), ""},
		{"an operator adds a guest", api.Operator, config.Guest{}, with(disk), "shared raw disk /srv/g.img"},
		{"an operator adds a host's key", api.Operator, had, with(disk, key),
			"(shared raw disk /etc/bumpless/pki/ca.key)"},
		{"an operator changes the format", api.Operator, had, with(asQcow2), "shared qcow2 disk /srv/g.img"},
		{"an operator uses a key file as the initrd", api.Operator, had, config.Guest{Kernel: "/k", Initrd: key.Path},
			"initrd /etc/bumpless/pki/ca.key"},
		{"an operator switches to another Ceph user", api.Operator, with(inCeph), with(asAdmin),
			`rbd:vms/g (user "admin"`},
		{"an engineer adds a guest", api.Engineer, config.Guest{}, with(disk), ""},
	} {
		err := checkHostFiles(api.Caller{Name: "jo", Role: c.role}, c.was, c.g)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: checkHostFiles() = %v; want %q", c.name, err, c.want)
		}
	}
}

func TestAnOperatorCannotEditAProtectionOutOfSupervision(t *testing.T) {
	was := config.Guest{RedundancyGroup: "bay-1", HeartbeatMs: 10, Streams: []config.Stream{{GOOSE: "trip"}}}
	for _, c := range []struct {
		name    string
		edit    func(*config.Guest)
		refused bool
	}{
		{"budget", func(g *config.Guest) { g.BudgetMs = 500 }, false},
		{"group", func(g *config.Guest) { g.RedundancyGroup = "" }, true},
		{"streams", func(g *config.Guest) { g.Streams = nil }, true},
		{"heartbeat", func(g *config.Guest) { g.HeartbeatMs = 0 }, true},
	} {
		g := was
		c.edit(&g)
		if err := checkSupervision(api.Caller{Role: api.Operator}, was, g); (err != nil) != c.refused {
			t.Errorf("an operator changes the %s: checkSupervision() = %v; want refused %v", c.name, err, c.refused)
		}
		if err := checkSupervision(api.Caller{Role: api.Engineer}, was, g); err != nil {
			t.Errorf("an engineer changes the %s: checkSupervision() = %v; want nil", c.name, err)
		}
	}
}
