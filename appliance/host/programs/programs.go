// Package programs lists the external programs that Bumpless runs. A test of package image/build compares the list with
// the calls in the source code, and with the content of the appliance's image.
package programs

import (
	"fmt"
	"os/exec"
)

// Program is an external program.
type Program struct {
	Name    string // the name in $PATH
	Package string // the Debian package that contains it
	// NotInImage states why an appliance needs no such program. It is "" for a program that the image contains.
	NotInImage string
}

// Programs that only some guests need.
var (
	NBDServer = Program{Name: "qemu-nbd", Package: "qemu-utils"}
	TPM       = Program{Name: "swtpm", Package: "swtpm"}
)

const noXen = "an appliance has no Xen, and `guest add` refuses a guest that is made for another hypervisor"

// All lists every program that Bumpless runs, except for itself and for those that the user names.
var All = []Program{
	NBDServer,
	TPM,
	{Name: "qemu-system-x86_64", Package: "qemu-system-x86"},
	{Name: "qemu-img", Package: "qemu-utils"},
	{Name: "ip", Package: "iproute2"},
	{Name: "modprobe", Package: "kmod"},
	{Name: "ptp4l", Package: "linuxptp"},
	{Name: "chronyd", Package: "chrony"},
	{Name: "phc2sys", Package: "linuxptp"},
	{Name: "mke2fs", Package: "e2fsprogs"},
	{Name: "e2fsck", Package: "e2fsprogs"},
	{Name: "cryptsetup", Package: "cryptsetup-bin"},
	{Name: "busybox", Package: "busybox"},
	{Name: "xl", Package: "xen-utils-common", NotInImage: noXen},
	{Name: "nft", Package: "nftables"},
	{Name: "sh", Package: "dash", NotInImage: "the console of an appliance starts no editor"},
	{Name: "journalctl", Package: "systemd", NotInImage: "an appliance has log files instead of a journal"},
	{Name: "systemctl", Package: "systemd", NotInImage: "the daemon runs it only if it is a systemd service"},
}

// Check returns an error that names the package to install if this host lacks the program.
func (p Program) Check() error {
	if _, err := exec.LookPath(p.Name); err != nil {
		return fmt.Errorf("the program %s is missing: install the package %s", p.Name, p.Package)
	}
	return nil
}
