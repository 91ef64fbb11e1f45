package rbd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestParseDiskPath(t *testing.T) {
	for _, c := range []struct {
		path, user string
		monitors   []string
		want       string // the QEMU block node, or part of the error
	}{
		{"rbd:vms/scada", "", nil, `{"driver":"rbd","image":"scada","pool":"vms"}`},
		{"rbd:vms/north/scada.1", "libvirt", []string{"10.1.0.9:6789", "[fd00::9]:3300"},
			`{"driver":"rbd","image":"scada.1","namespace":"north","pool":"vms","server":[{"host":"10.1.0.9","port":"6789"},{"host":"fd00::9","port":"3300"}],"user":"libvirt"}`},
		{"/srv/scada.img", "", nil, "want rbd:POOL/IMAGE"},
		{"rbd:scada", "", nil, "want rbd:POOL/IMAGE"},
		{"rbd:a/b/c/d", "", nil, "want rbd:POOL/IMAGE"},
		{"rbd:vms/", "", nil, "have names of"},
		{"rbd:vms/scada:id=admin", "", nil, "have names of"},
		{"rbd:vms/scada@old", "", nil, "have names of"},
		{"rbd:vms/-f", "", nil, "have names of"},
		{"rbd:vms/scada", "a:b", nil, "not a valid Ceph user"},
		{"rbd:vms/scada", "", []string{"10.1.0.9"}, "want HOST:PORT"},
		{"rbd:vms/scada", "", []string{"10.1.0.9:6789:conf=/x"}, "want HOST:PORT"},
	} {
		i, err := Parse(c.path, c.user, c.monitors)
		if err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("Parse(%q, %q, %q) = %v; want %q", c.path, c.user, c.monitors, err, c.want)
			}
			continue
		}
		if b, err := json.Marshal(i.File()); err != nil || string(b) != c.want {
			t.Errorf("Parse(%q, %q, %q) is the node %s, %v; want %s", c.path, c.user, c.monitors, b, err, c.want)
		}
	}
}

// A script replays error messages that were recorded from the real qemu-img.
func TestOpenErrorsGiveAdvice(t *testing.T) {
	image := Image{Pool: "vms", Name: "scada", User: "libvirt", Monitors: []string{"10.1.0.9:6789"}}
	const file = `rbd:vms/scada:client_mount_timeout=3:rados_osd_op_timeout=3:id=libvirt:mon_host=10.1.0.9\:6789`
	for _, c := range []struct{ output, want string }{
		{"", ""},
		{"qemu-img: Unable to load module rbd. Perhaps you want to install qemu-block-extra or " +
			"qemu-block-supplemental package?\nqemu-img: Could not open 'x': A block device must be specified",
			"`apt install qemu-block-extra`"},
		{"Failed to initialize module: block-rbd.so\nOnly modules from the same build can be loaded.",
			"`apt install qemu-block-extra`"},
		{"qemu-img: Could not open 'rbd:vms/scada': error connecting: Connection timed out",
			"error connecting: Connection timed out: check /etc/ceph/ceph.conf or ceph_monitors, " +
				"and whether /etc/ceph/ceph.client.libvirt.keyring"},
		{"qemu-img: Could not open 'rbd:vms/scada': error reading header from scada: No such file or directory",
			"the pool has no image of that name: create it with `rbd create vms/scada --size"},
	} {
		tool := filepath.Join(t.TempDir(), "qemu-img")
		script := "#!/bin/sh\n[ \"$*\" = '" + "info -f raw " + file + "' ] || { echo \"asked for $*\"; exit 2; }\n"
		if c.output != "" {
			script += "cat <<'END' >&2\n" + c.output + "\nEND\nexit 1\n"
		}
		if err := os.WriteFile(tool, []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		err := image.Check(t.Context(), tool)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("Look() when qemu-img prints %q = %v; want %q", c.output, err, c.want)
		}
	}
	if err := image.Check(t.Context(), filepath.Join(t.TempDir(), "qemu-img")); err == nil ||
		!strings.Contains(err.Error(), "apt install qemu-utils") {
		t.Errorf("Look() without qemu-img = %v; want the package named", err)
	}
}

// No accepted path, user or monitor may inject options into QEMU's file name syntax.
func FuzzParse(f *testing.F) {
	f.Add("rbd:vms/scada", "libvirt", "10.1.0.9:6789")
	f.Add("rbd:vms/north/scada", "", "[fd00::9]:3300")
	f.Fuzz(func(t *testing.T, path, user, monitor string) {
		i, err := Parse(path, user, []string{monitor})
		if err != nil {
			return
		}
		if Prefix+i.String() != path {
			t.Errorf("Parse(%q) = %v", path, i)
		}
		if options := strings.Count(strings.ReplaceAll(i.fileName(), `\:`, ""), ":"); options > 5 ||
			strings.ContainsAny(i.fileName(), ", @'\"\n") {
			t.Errorf("%q has %d options", i.fileName(), options)
		}
		if i.File()["server"] == nil {
			t.Errorf("the monitor %q is lost", monitor)
		}
	})
}
