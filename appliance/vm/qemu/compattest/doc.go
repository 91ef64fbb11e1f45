// Package compattest finds out whether a running guest may move between two QEMUs that are on this
// host: it moves one to and fro.
//
// The guest is a Linux with this host's kernel, whose only program is Bumpless itself (Guest). It
// has each kind of device that Bumpless gives its guests and that needs nothing but QEMU, and
// writes and checks its memory, its disks and its network port all the time. QEMU's own migration
// moves it; after each move all of that must go on, with every byte as it was.
//
// Not tried are UEFI variables, a TPM and devices of the host.
package compattest
