package control

import (
	"fmt"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

// mayGive refuses files of the hosts that the guest did not have, unless an engineer gives them.
// QEMU opens them as root: a guest whose disk is a host's key, or its system disk, reads and
// writes that.
func mayGive(by api.Caller, was, g config.Guest) error {
	had := filesOf(was)
	fresh := slices.DeleteFunc(filesOf(g), func(f string) bool { return slices.Contains(had, f) })
	if by.Role == api.Engineer || len(fresh) == 0 {
		return nil
	}
	return refuse("permission-denied", "%s has the role %s: to give guest %s files of the hosts (%s) needs the role %s", by.Name, by.Role, g.Name, strings.Join(fresh, ", "), api.Engineer)
}

// filesOf a guest, disks with their format: an image that a guest has written as raw must not be
// read as qcow2, whose header names other files.
func filesOf(g config.Guest) (list []string) {
	if g.Kernel != "" {
		list = append(list, "kernel "+g.Kernel, "initrd "+g.Initrd)
	}
	for _, d := range g.Disks {
		file := d.Kind + " " + d.Format + " disk " + d.Path
		if d.CephUser != "" || len(d.CephMonitors) > 0 { // whose key opens it, and who is asked, matter as much as its name
			file += fmt.Sprintf(" (user %q, monitors %q)", d.CephUser, d.CephMonitors)
		}
		list = append(list, file)
	}
	return list
}
