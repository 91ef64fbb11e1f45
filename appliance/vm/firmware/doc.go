// Package firmware has what a guest under QEMU boots its disks with, and its TPM: their files on this
// host, and how QEMU is told of them.
package firmware
