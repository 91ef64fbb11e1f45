// Package compattest tests whether a running guest can move between two QEMU versions, by moving a test guest back
// and forth between them on this host.
//
// The test guest runs this host's Linux kernel, with Bumpless itself as its only program (see Guest). It has every
// kind of device that Bumpless offers and that needs only QEMU. It continuously writes and verifies its memory, its
// disks and its network port. QEMU's built-in migration moves the guest. After each move, all checks must continue
// and find every byte unchanged.
//
// UEFI variables, the TPM and passed-through host devices are not tested.
package compattest
