package control

import (
	"fmt"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

// checkHostFiles returns an error if a user other than an engineer gives a guest access to new host files. QEMU opens
// these files as root, so a guest could otherwise read and write a host's key or system disk.
func checkHostFiles(by api.Caller, was, g config.Guest) error {
	had := filesOf(was)
	fresh := slices.DeleteFunc(filesOf(g), func(f string) bool { return slices.Contains(had, f) })
	if by.Role == api.Engineer || len(fresh) == 0 {
		return nil
	}
	return refuse("permission-denied",
		"%s has the role %s, but giving guest %s access to host files (%s) needs the role %s", by.Name, by.Role, g.Name,
		strings.Join(fresh, ", "), api.Engineer)
}

// filesOf lists the host files that a guest uses. Disks include their format, because an image that a guest wrote as
// raw must never be opened as qcow2, whose header can refer to other files.
func filesOf(g config.Guest) (list []string) {
	if g.Kernel != "" {
		list = append(list, "kernel "+g.Kernel, "initrd "+g.Initrd)
	}
	for _, d := range g.Disks {
		file := d.Kind + " " + d.Format + " disk " + d.Path
		if d.CephUser != "" || len(d.CephMonitors) > 0 { // the Ceph user and monitors also determine what is opened
			file += fmt.Sprintf(" (user %q, monitors %q)", d.CephUser, d.CephMonitors)
		}
		list = append(list, file)
	}
	return list
}
