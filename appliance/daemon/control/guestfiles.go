package control

import (
	"fmt"
	"reflect"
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

// checkSupervision returns an error if a user other than an engineer changes the redundancy group of a guest that has
// one, or the streams that prove its ability to trip. Such a change would pass the gate as --force does.
func checkSupervision(by api.Caller, was, g config.Guest) error {
	changed := g.RedundancyGroup != was.RedundancyGroup ||
		len(was.Streams) > 0 && !reflect.DeepEqual(g.Streams, was.Streams) ||
		was.HeartbeatMs > 0 && g.HeartbeatMs != was.HeartbeatMs
	if by.Role == api.Engineer || was.RedundancyGroup == "" || !changed {
		return nil
	}
	return refuse("permission-denied",
		"%s has the role %s, but changing the redundancy group, streams or heartbeat of protection %s needs the role %s",
		by.Name, by.Role, g.Name, api.Engineer)
}
